import io.grpc.CallCredentials;
import io.grpc.ChannelCredentials;
import io.grpc.Codec;
import io.grpc.CompressorRegistry;
import io.grpc.DecompressorRegistry;
import io.grpc.EquivalentAddressGroup;
import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.StatusOr;
import io.grpc.TlsChannelCredentials;
import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/** Channels to all nodes, with the official client's settings. */
final class Channels {
  static ManagedChannel connect(List<String> nodes) throws IOException {
    NameResolverRegistry.getDefaultRegistry().register(new Nodes(nodes));
    var snappy = new FramedSnappy();
    var compressors = CompressorRegistry.newEmptyInstance();
    compressors.register(snappy);
    return Grpc.newChannelBuilder("nodes:///localhost", secured())
        .defaultLoadBalancingPolicy("round_robin")
        .compressorRegistry(compressors)
        .decompressorRegistry(
            DecompressorRegistry.emptyInstance()
                .with(Codec.Identity.NONE, false)
                .with(snappy, true))
        .maxInboundMessageSize(Integer.MAX_VALUE)
        .keepAliveTime(30, TimeUnit.SECONDS)
        .keepAliveWithoutCalls(true)
        .build();
  }

  private static ChannelCredentials secured() throws IOException {
    var made = TlsChannelCredentials.newBuilder().trustManager(new File(System.getenv("REGATTA_CA")));
    var certificate = System.getenv("REGATTA_CERTIFICATE");
    if (certificate != null) {
      made.keyManager(new File(certificate), new File(System.getenv("REGATTA_KEY")));
    }
    return made.build();
  }

  /** Resolves any name with the scheme "nodes" to all node addresses. */
  private static final class Nodes extends NameResolverProvider {
    private final List<EquivalentAddressGroup> addresses;

    Nodes(List<String> nodes) {
      addresses = nodes.stream().map(Nodes::address).map(EquivalentAddressGroup::new).toList();
    }

    private static InetSocketAddress address(String node) {
      var colon = node.lastIndexOf(':');
      var port = Integer.parseInt(node.substring(colon + 1));
      return new InetSocketAddress(node.substring(0, colon), port);
    }

    @Override
    public NameResolver newNameResolver(URI target, NameResolver.Args settings) {
      return new NameResolver() {
        @Override
        public String getServiceAuthority() {
          return "localhost";
        }

        @Override
        public void start(Listener2 listener) {
          var found = StatusOr.fromValue(addresses);
          listener.onResult(ResolutionResult.newBuilder().setAddressesOrError(found).build());
        }

        @Override
        public void shutdown() {}
      };
    }

    @Override
    protected boolean isAvailable() {
      return true;
    }

    @Override
    protected int priority() {
      return 5;
    }

    @Override
    public String getDefaultScheme() {
      return "nodes";
    }
  }

  /** Sends the client's API version with each request, and the token if there is one. */
  static final class Introduction extends CallCredentials {
    @Override
    public void applyRequestMetadata(RequestInfo call, Executor executor, MetadataApplier target) {
      var metadata = new Metadata();
      metadata.put(key("client-api-version"), "v0.4.2");
      var token = System.getenv("REGATTA_TOKEN");
      if (token != null) {
        metadata.put(key("authorization"), "Bearer " + token);
      }
      target.apply(metadata);
    }

    private static Metadata.Key<String> key(String name) {
      return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
    }
  }

  private Channels() {}
}
