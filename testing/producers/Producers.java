// Writes records with the libraries of real producers. Each line of the input is a request in JSON,
// and each line of the output its response. __init__.py describes the requests.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.util.JsonFormat;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.jar.JarFile;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericData;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.storage.Converter;

public class Producers {
  static final ObjectMapper JSON = new ObjectMapper();
  static final JsonConverter WRAPPED = new JsonConverter();
  static final Map<String, Converter> CONVERTERS = new HashMap<>();

  public static void main(String[] arguments) throws Exception {
    WRAPPED.configure(Map.of("replace.null.with.default", "false"), false);
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line; (line = input.readLine()) != null; ) {
      Object response;
      try {
        response = Map.of("result", respond(JSON.readTree(line)));
      } catch (Exception error) {
        response = Map.of("error", error.toString());
      }
      System.out.write(JSON.writeValueAsBytes(response));
      System.out.println();
    }
    System.exit(0);
  }

  static Object respond(JsonNode request) throws Exception {
    return switch (request.get("method").asText()) {
      case "logical_types" -> logicalTypes();
      case "connect" -> connect(request);
      case "avro" -> avro(request);
      case "big_decimal" -> bigDecimal(request);
      case "protobuf" -> protobuf(request);
      default -> throw new IllegalArgumentException("unknown method");
    };
  }

  static List<JsonNode> logicalTypes() throws Exception {
    List<JsonNode> found = new ArrayList<>();
    for (Class<?> known : List.of(SchemaBuilder.class, io.debezium.data.Json.class)) {
      var place = known.getProtectionDomain().getCodeSource().getLocation();
      try (var jar = new JarFile(Path.of(place.toURI()).toFile())) {
        for (var entry : jar.stream().map(one -> one.getName()).sorted().toList()) {
          if (entry.matches(".*/(connect/data|debezium/data|debezium/time)/[^$]*\\.class")) {
            addLogicalType(Class.forName(entry.replace(".class", "").replace('/', '.')), found);
          }
        }
      }
    }
    return found;
  }

  static void addLogicalType(Class<?> type, List<JsonNode> found) throws Exception {
    Map<List<Class<?>>, Object[]> examples =
        Map.of(
            List.of(), new Object[] {},
            List.of(int.class), new Object[] {3},
            List.of(String.class), new Object[] {"a,b"});
    Method[] methods = type.getDeclaredMethods();
    Arrays.sort(methods, Comparator.comparing(Method::toString));
    for (Method method : methods) {
      Object[] example = examples.get(List.of(method.getParameterTypes()));
      if (method.getName().equals("builder") && example != null) {
        found.add(WRAPPED.asJsonSchema(((SchemaBuilder) method.invoke(null, example)).build()));
      }
    }
  }

  @SuppressWarnings("unchecked")
  static Object connect(JsonNode request) throws Exception {
    JsonNode setup = request.get("converter");
    Converter converter = CONVERTERS.get(setup.toString());
    if (converter == null) {
      Class<?> type = Class.forName(setup.get("class").asText());
      converter = (Converter) type.getConstructor().newInstance();
      converter.configure(JSON.convertValue(setup, Map.class), false);
      CONVERTERS.put(setup.toString(), converter);
    }
    String topic = request.get("topic").asText();
    SchemaAndValue row = WRAPPED.toConnectData(topic, request.get("record").binaryValue());
    var headers = new RecordHeaders();
    byte[] data = converter.fromConnectData(topic, headers, row.schema(), row.value());
    Map<String, Object> response = new HashMap<>();
    List<Object> listed = new ArrayList<>();
    for (Header header : headers) {
      listed.add(List.of(header.key(), header.value()));
    }
    response.put("data", data);
    response.put("headers", listed);
    return response;
  }

  static byte[] avro(JsonNode request) throws Exception {
    var parser = new org.apache.avro.Schema.Parser().setValidateDefaults(false);
    org.apache.avro.Schema schema = null;
    for (JsonNode text : request.get("schemas")) {
      schema = parser.parse(text.asText());
    }
    var plain = new GenericData();
    var decoder = DecoderFactory.get().jsonDecoder(schema, request.get("row").asText());
    Object row = new GenericDatumReader<>(schema, schema, plain).read(null, decoder);
    var output = new ByteArrayOutputStream();
    Encoder encoder =
        request.get("sizes_blocks").asBoolean()
            ? new EncoderFactory().configureBlockSize(64).blockingBinaryEncoder(output, null)
            : EncoderFactory.get().binaryEncoder(output, null);
    new GenericDatumWriter<>(schema, plain).write(row, encoder);
    encoder.flush();
    return output.toByteArray();
  }

  static byte[] bigDecimal(JsonNode request) {
    var number = new java.math.BigDecimal(request.get("number").asText());
    var buffer = new org.apache.avro.Conversions.BigDecimalConversion().toBytes(number, null, null);
    byte[] data = new byte[buffer.remaining()];
    buffer.get(data);
    return data;
  }

  static byte[] protobuf(JsonNode request) throws Exception {
    Map<String, FileDescriptor> files = new HashMap<>();
    FileDescriptor last = null;
    for (FileDescriptorProto file :
        FileDescriptorSet.parseFrom(request.get("files").binaryValue()).getFileList()) {
      var imports = file.getDependencyList().stream().map(files::get);
      last = FileDescriptor.buildFrom(file, imports.toArray(FileDescriptor[]::new));
      files.put(file.getName(), last);
    }
    Descriptor type = null;
    for (JsonNode index : request.get("indexes")) {
      type = (type == null ? last.getMessageTypes() : type.getNestedTypes()).get(index.asInt());
    }
    var message = DynamicMessage.newBuilder(type);
    JsonFormat.parser().merge(request.get("row").asText(), message);
    return message.build().toByteArray();
  }
}
