import java.util.List;

/**
 * Calls a cluster as Regatta's Java client does, and says of each case that it holds.
 *
 * <p>The environment says how to reach the nodes; it is that of the program in Go, see main.go.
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
