import java.util.List;

/**
 * Uses a cluster as Regatta's Java client does, and prints each case that passes.
 *
 * <p>It reads the same environment variables as the Go program; see main.go.
 */
public final class Clients {
  public static void main(String[] arguments) throws Exception {
    var nodes = List.of(System.getenv("REGATTA_ADDRESSES").split(","));
    var channel = Channels.connect(nodes);
    try {
      for (var one : new Cases(channel, nodes.size()).all()) {
        var start = System.nanoTime();
        one.run().call();
        System.out.printf("%5d ms  %s%n", (System.nanoTime() - start) / 1_000_000, one.claim());
      }
    } finally {
      channel.shutdownNow();
    }
  }

  private Clients() {}
}
