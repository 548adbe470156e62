import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchResponse;
import java.util.concurrent.CompletableFuture;

public class WatchAndLock {
  public static void main(String[] arguments) throws Exception {
    var key = ByteSequence.from("greeting", UTF_8);
    try (var client = Client.builder().endpoints("http://127.0.0.1:2379").build()) {
      long revision = client.getKVClient().get(key).get().getHeader().getRevision();
      var fromNext = WatchOption.builder().withRevision(revision + 1).build();
      var change = new CompletableFuture<WatchResponse>();
      client.getWatchClient().watch(key, fromNext, change::complete, change::completeExceptionally);

      long lease = client.getLeaseClient().grant(15).get().getID();
      try (var renewals = client.getLeaseClient().keepAlive(lease, Observers.observer(renewed -> {}))) {
        var lock = client.getLockClient().lock(ByteSequence.from("locks/greeting", UTF_8), lease).get();
        System.out.println("Holding the lock");
        client.getKVClient().put(key, ByteSequence.from("Hello from Java", UTF_8)).get();
        client.getLockClient().unlock(lock.getKey()).get();
      }

      for (var event : change.get().getEvents()) {
        var changed = event.getKeyValue();
        System.out.printf("%s %s: %s%n", event.getEventType(), changed.getKey(), changed.getValue());
      }
    }
  }
}
