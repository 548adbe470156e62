import static com.google.protobuf.ByteString.copyFromUtf8;

import io.grpc.Grpc;
import io.grpc.TlsChannelCredentials;
import java.io.File;
import java.util.concurrent.TimeUnit;
import mvcc.v1.Compare;
import mvcc.v1.RequestOp;
import regatta.v1.KVGrpc;
import regatta.v1.RangeRequest;
import regatta.v1.TxnRequest;

public class Visit {
  public static void main(String[] arguments) throws Exception {
    var trusted = TlsChannelCredentials.newBuilder().trustManager(new File("server.crt")).build();
    var channel = Grpc.newChannelBuilder("localhost:8443", trusted).build();
    try {
      var kv = KVGrpc.newBlockingStub(channel).withDeadlineAfter(5, TimeUnit.SECONDS);
      System.out.println("Visits: " + visit(kv));
    } finally {
      channel.shutdownNow();
    }
  }

  static int visit(KVGrpc.KVBlockingStub kv) {
    var table = copyFromUtf8("hello");
    var key = copyFromUtf8("visits");
    while (true) {
      var read = RangeRequest.newBuilder().setTable(table).setKey(key).setLinearizable(true);
      var pairs = kv.range(read.build()).getKvsList();
      var isThere = !pairs.isEmpty();
      var count = isThere ? Integer.parseInt(pairs.get(0).getValue().toStringUtf8()) : 0;
      var compare = Compare.newBuilder().setKey(key); // without a value, tests that the key exists
      var value = copyFromUtf8(Integer.toString(count + 1));
      var put = RequestOp.newBuilder()
          .setRequestPut(RequestOp.Put.newBuilder().setKey(key).setValue(value));
      var txn = TxnRequest.newBuilder().setTable(table);
      if (isThere) {
        txn.addCompare(compare.setValue(pairs.get(0).getValue())).addSuccess(put);
      } else {
        txn.addCompare(compare).addFailure(put);
      }
      if (kv.txn(txn.build()).getSucceeded() == isThere) {
        return count + 1;
      }
    }
  }
}
