import static com.google.protobuf.ByteString.copyFromUtf8;

import com.google.protobuf.ByteString;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.AbstractStub;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import mvcc.v1.Compare;
import mvcc.v1.RequestOp;
import regatta.v1.ClusterGrpc;
import regatta.v1.CreateTableRequest;
import regatta.v1.DeleteRangeRequest;
import regatta.v1.DeleteTableRequest;
import regatta.v1.KVGrpc;
import regatta.v1.ListTablesRequest;
import regatta.v1.MemberListRequest;
import regatta.v1.PutRequest;
import regatta.v1.PutResponse;
import regatta.v1.RangeRequest;
import regatta.v1.RangeResponse;
import regatta.v1.StatusRequest;
import regatta.v1.TableInfo;
import regatta.v1.TablesGrpc;
import regatta.v1.TxnRequest;

/** The test cases. Each throws an exception if it fails. */
final class Cases {
  record Case(String claim, Callable<Void> run) {}

  private static final int PAIR_COUNT = 10_000;
  private static final int BATCH_SIZE = 1_000;
  private static final int VALUE_SIZE = 1_300; // 12.4 MiB in all
  private static final ByteString EVERYTHING = ByteString.copyFrom(new byte[1]);

  private final ManagedChannel channel;
  private final int nodeCount;

  Cases(ManagedChannel channel, int nodeCount) {
    this.channel = channel;
    this.nodeCount = nodeCount;
  }

  List<Case> all() {
    return List.of(
        new Case("a new table is visible on every node at once", this::tablesAreKnown),
        new Case("a write to one node is readable on the others", this::pairsAreRead),
        new Case("requests go to the nodes round-robin", this::nodesTakeTurns),
        new Case("a transaction compares and writes", this::transactionsCompare),
        new Case("errors have the codes that clients rely on", this::errorsHaveCodes),
        new Case("10,000 keys and 12 MiB arrive in pages from one snapshot", this::pagesAreWhole),
        new Case("the cluster reports its members and table status", this::isDescribed),
        new Case("an idle client stays connected", this::silenceIsFine));
  }

  private static <S extends AbstractStub<S>> S with(S stub) {
    return stub.withCompression("snappy")
        .withDeadlineAfter(30, TimeUnit.SECONDS)
        .withWaitForReady()
        .withCallCredentials(new Channels.Introduction());
  }

  private KVGrpc.KVBlockingStub kv() {
    return with(KVGrpc.newBlockingStub(channel));
  }

  private TablesGrpc.TablesBlockingStub tables() {
    return with(TablesGrpc.newBlockingStub(channel));
  }

  private static void check(boolean holds, Object seen) {
    if (!holds) {
      throw new AssertionError(String.valueOf(seen));
    }
  }

  private PutResponse put(String table, String key, String value) {
    return kv().put(PutRequest.newBuilder()
        .setTable(copyFromUtf8(table)).setKey(copyFromUtf8(key)).setValue(copyFromUtf8(value))
        .setPrevKv(true).build());
  }

  private RangeResponse read(String table, String key) {
    return kv().range(RangeRequest.newBuilder()
        .setTable(copyFromUtf8(table)).setKey(copyFromUtf8(key)).setLinearizable(true).build());
  }

  private void makeTable(String name) {
    tables().create(CreateTableRequest.newBuilder().setName(name).build());
  }

  private Void tablesAreKnown() {
    for (int number = 0; number < 10; number++) {
      var name = "java-new-" + number;
      makeTable(name);
      for (int i = 0; i < nodeCount; i++) {
        check(read(name, "key").getCount() == 0, name);
      }
      put(name, "key", "value");
    }
    tables().delete(DeleteTableRequest.newBuilder().setName("java-new-0").build());
    var names = tables().list(ListTablesRequest.getDefaultInstance()).getTablesList().stream()
        .map(TableInfo::getName).filter(name -> name.startsWith("java-new-")).toList();
    check(names.size() == 9 && names.get(0).equals("java-new-1"), names);
    return null;
  }

  private Void pairsAreRead() {
    var before = "";
    for (var value : List.of("one", "", "two", "0123456789abcdef".repeat(120_000))) {
      var written = put("java", "key", value);
      check(written.getPrevKv().getValue().toStringUtf8().equals(before), written.getPrevKv());
      for (int i = 0; i < nodeCount; i++) {
        var answer = read("java", "key");
        check(answer.getKvs(0).getValue().toStringUtf8().equals(value), answer.getHeader());
      }
      before = value;
    }
    var deleted = kv().deleteRange(DeleteRangeRequest.newBuilder()
        .setTable(copyFromUtf8("java")).setKey(copyFromUtf8("key")).setCount(true).build());
    check(deleted.getDeleted() == 1, deleted);
    check(read("java", "key").getCount() == 0, "the key still exists");
    return null;
  }

  private Void nodesTakeTurns() {
    var seen = new HashSet<Long>();
    for (int i = 0; i < 10 * nodeCount; i++) {
      seen.add(read("java", "key").getHeader().getReplicaId());
    }
    check(seen.size() == nodeCount, seen);
    return null;
  }

  private static RequestOp putting(String key, String value) {
    return RequestOp.newBuilder().setRequestPut(RequestOp.Put.newBuilder()
        .setKey(copyFromUtf8(key)).setValue(copyFromUtf8(value))).build();
  }

  private Void transactionsCompare() {
    var isOne = Compare.newBuilder().setKey(copyFromUtf8("counter")).setValue(copyFromUtf8("1"));
    var request = TxnRequest.newBuilder().setTable(copyFromUtf8("java")).addCompare(isOne)
        .addSuccess(putting("counter", "2")).addFailure(putting("counter", "1")).build();
    for (var expected : List.of(false, true, false)) {
      var answer = kv().txn(request);
      check(answer.getSucceeded() == expected, answer);
    }
    return null;
  }

  private Void errorsHaveCodes() {
    expect(Status.Code.NOT_FOUND, "table not found", () -> read("java-none", "key"));
    expect(Status.Code.INVALID_ARGUMENT, "table must be set", () -> put("", "key", "value"));
    expect(Status.Code.FAILED_PRECONDITION, "key length exceeded max allowed value",
        () -> put("java", "k".repeat(1025), "value"));
    expect(Status.Code.INVALID_ARGUMENT, "table already exists", () -> makeTable("java"));
    return null;
  }

  private static void expect(Status.Code code, String text, Runnable call) {
    try {
      call.run();
    } catch (StatusRuntimeException error) {
      var seen = error.getStatus();
      check(seen.getCode() == code && seen.getDescription().startsWith(text), seen);
      return;
    }
    throw new AssertionError("no error: " + text);
  }

  private Void pagesAreWhole() {
    for (int first = 0; first < PAIR_COUNT; first += BATCH_SIZE) {
      var request = TxnRequest.newBuilder().setTable(copyFromUtf8("java-pages"));
      for (int number = first; number < first + BATCH_SIZE; number++) {
        var value = String.format("%0" + VALUE_SIZE + "d", number);
        request.addSuccess(putting(String.format("%05d", number), value));
      }
      kv().txn(request.build());
    }
    for (int i = 0; i < nodeCount; i++) {
      readPages();
    }
    check(FramedSnappy.UNPACKED.get() > 0, "no response was compressed");
    return null;
  }

  private void readPages() {
    var pages = kv().iterateRange(RangeRequest.newBuilder()
        .setTable(copyFromUtf8("java-pages")).setKey(EVERYTHING).setRangeEnd(EVERYTHING)
        .setLinearizable(true).build());
    int count = 0;
    int pageCount = 0;
    long size = 0;
    while (pages.hasNext()) {
      pageCount++;
      for (var pair : pages.next().getKvsList()) {
        check(pair.getKey().toStringUtf8().equals(String.format("%05d", count)), pair.getKey());
        count++;
        size += pair.getValue().size();
      }
    }
    var isWhole = count == PAIR_COUNT && size == (long) PAIR_COUNT * VALUE_SIZE && pageCount >= 3;
    check(isWhole, count + " keys with " + size + " bytes in " + pageCount + " pages");
  }

  private Void isDescribed() {
    var cluster = with(ClusterGrpc.newBlockingStub(channel));
    var members = cluster.memberList(MemberListRequest.getDefaultInstance()).getMembersList();
    check(members.size() == nodeCount, members);
    for (var member : members) {
      check(member.getPeerURLsCount() == 1 && member.getClientURLsCount() == 1, member);
    }
    for (int i = 0; i < nodeCount; i++) {
      var status = cluster.status(StatusRequest.newBuilder().setConfig(true).build());
      check(status.getConfig().getFieldsCount() > 0, status.getId());
      check(!status.getTablesOrThrow("java-pages").getLeader().equals("0"), status.getId());
    }
    return null;
  }

  private Void silenceIsFine() throws InterruptedException {
    var silence = System.getenv("REGATTA_IDLE");
    if (silence != null) {
      Thread.sleep(Duration.parse("PT" + silence).toMillis());
    }
    return nodesTakeTurns();
  }
}
