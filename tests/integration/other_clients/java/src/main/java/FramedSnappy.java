import io.grpc.Codec;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.util.concurrent.atomic.AtomicInteger;
import org.xerial.snappy.SnappyFramedInputStream;
import org.xerial.snappy.SnappyFramedOutputStream;

/** The encoding "snappy": a stream of frames with checksums, not a single block. */
final class FramedSnappy implements Codec {
  /** The number of responses that arrived compressed. */
  static final AtomicInteger UNPACKED = new AtomicInteger();

  @Override
  public String getMessageEncoding() {
    return "snappy";
  }

  @Override
  public OutputStream compress(OutputStream target) throws IOException {
    return new SnappyFramedOutputStream(target);
  }

  @Override
  public InputStream decompress(InputStream source) throws IOException {
    UNPACKED.incrementAndGet();
    return new SnappyFramedInputStream(source);
  }
}
