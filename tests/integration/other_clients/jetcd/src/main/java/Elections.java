import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.options.GetOption;
import java.io.File;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * Logs in, holds an election, and prints what happens. The arguments are a URL, a CA certificate and
 * a user; the variable PASSWORD has the password. The user may use only keys that begin with "app/".
 */
public class Elections {
  static final ByteSequence NAME = bytes("app/election");

  public static void main(String[] arguments) throws Exception {
    try (var client = connect(arguments, "wrong")) {
      printFailure("wrong password", client.getKVClient().get(NAME));
    }
    try (var client = connect(arguments, System.getenv("PASSWORD"))) {
      printFailure("other key", client.getKVClient().get(bytes("other")));
      elect(client);
    }
  }

  static void elect(Client client) throws Exception {
    var election = client.getElectionClient();
    printFailure("no candidates", election.leader(NAME));
    var first = election.campaign(NAME, grant(client), bytes("first")).get().getLeader();
    var observed = observe(election);
    System.out.println("observed: " + observed.take());

    var second = election.campaign(NAME, grant(client), bytes("second"));
    var candidates = GetOption.builder().isPrefix(true).build();
    while (client.getKVClient().get(NAME, candidates).get().getCount() < 2) {
      Thread.sleep(20);
    }
    election.proclaim(first, bytes("first again")).get();
    System.out.println("observed: " + observed.take());
    System.out.println("leader: " + valueOf(election.leader(NAME).get()));
    System.out.println("second is waiting: " + !second.isDone());

    election.resign(first).get();
    second.get();
    System.out.println("observed: " + observed.take());
    printFailure("former leader", election.proclaim(first, bytes("too late")));
  }

  static LinkedBlockingQueue<String> observe(Election election) {
    var observed = new LinkedBlockingQueue<String>();
    election.observe(NAME, new Election.Listener() {
      @Override
      public void onNext(LeaderResponse response) {
        observed.add(valueOf(response));
      }

      @Override
      public void onError(Throwable error) {
        observed.add(error.toString());
      }

      @Override
      public void onCompleted() {
        observed.add("the end of the stream");
      }
    });
    return observed;
  }

  static Client connect(String[] arguments, String password) throws Exception {
    return Client.builder()
        .endpoints(arguments[0])
        .sslContext(tls -> tls.trustManager(new File(arguments[1])))
        .user(bytes(arguments[2]))
        .password(bytes(password))
        .build();
  }

  static long grant(Client client) throws Exception {
    return client.getLeaseClient().grant(600).get().getID();
  }

  static void printFailure(String what, Future<?> call) throws InterruptedException {
    try {
      System.out.println(what + ": succeeded with " + call.get());
    } catch (ExecutionException failure) {
      Throwable cause = failure;
      while (cause.getCause() != null) {
        cause = cause.getCause();
      }
      System.out.println(what + ": " + cause);
    }
  }

  static String valueOf(LeaderResponse response) {
    return response.getKv().getValue().toString(UTF_8);
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }
}
