import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Publishes one command, signed with the service key in the variable SERVICE_KEY. */
public class Publish {
  private static final Duration VALID = Duration.ofMinutes(5);

  public static void main(String[] args) throws Exception {
    String serviceKey = System.getenv("SERVICE_KEY");
    // --keyed is for the streams of a boundary with a partition key.
    boolean isKeyed = args.length == 7 && args[6].equals("--keyed");
    if ((args.length != 6 && !isKeyed) || serviceKey == null) {
      System.err.println(
          "usage: SERVICE_KEY=ID:BASE64 Publish BROKERS TOPIC STREAM_KEY TYPE COMMAND_ID JSON [--keyed]");
      System.exit(2);
    }

    String brokers = args[0];
    String topic = args[1];
    String stream = args[2];
    String type = args[3];
    String commandId = args[4];
    String body = args[5];

    // In a consistency boundary, the stream key has three parts, such as */wallet/w-1.
    String[] parts = stream.split("/");
    boolean inBoundary = parts.length == 3;
    if (isKeyed && !inBoundary) {
      System.err.println("--keyed needs the stream key of a boundary, such as */booking/c17:b-9");
      System.exit(2);
    }

    String key = inBoundary ? parts[0] : stream;
    if (isKeyed) { // the key of */booking/c17:b-9 is */c17
      key += "/" + parts[2].split(":", 2)[0];
    }

    var record = new ProducerRecord<>(topic, key, body);
    if (inBoundary) {
      record.headers().add("ce_subject", (parts[1] + "/" + parts[2]).getBytes(UTF_8));
    }

    record.headers().add("ce_id", commandId.getBytes(UTF_8));
    record.headers().add("ce_type", type.getBytes(UTF_8));
    record.headers().add("cqrs-auth", sign(serviceKey, topic, stream, type, commandId, body).getBytes(UTF_8));

    Map<String, Object> settings = Map.of("bootstrap.servers", brokers);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.send(record).get();
    }
  }

  /** Returns the header cqrs-auth, as docs/format/principal.md specifies it. */
  static String sign(String serviceKey, String topic, String stream, String type, String commandId, String body)
      throws GeneralSecurityException {
    String[] idAndSecret = serviceKey.split(":", 2);
    String keyId = idAndSecret[0];
    Instant now = Instant.now();
    String signed = Long.toString(ChronoUnit.MICROS.between(Instant.EPOCH, now));
    String expires = Long.toString(ChronoUnit.MICROS.between(Instant.EPOCH, now.plus(VALID)));
    // The record has none of these headers.
    String effectiveTime = "";
    String expectedVersion = "";
    String metadata = "";
    List<String> texts = List.of("cqrsflow service key v1", keyId, signed, expires, topic, commandId, type, stream,
        "application/json", effectiveTime, expectedVersion, metadata, body);

    Mac mac = Mac.getInstance("HmacSHA256");
    mac.init(new SecretKeySpec(Base64.getDecoder().decode(idAndSecret[1]), "HmacSHA256"));
    for (String text : texts) {
      byte[] data = text.getBytes(UTF_8);
      mac.update(ByteBuffer.allocate(4).putInt(data.length).array());
      mac.update(data);
    }

    String encoded = Base64.getUrlEncoder().withoutPadding().encodeToString(mac.doFinal());
    return "v1;service-key=" + keyId + ";signed=" + signed + ";expires=" + expires + ";mac=" + encoded;
  }
}
