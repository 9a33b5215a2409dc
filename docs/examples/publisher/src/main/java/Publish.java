import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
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
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Publishes one command, signed with the service key in the variable SERVICE_KEY. If the variable REPLY_TOPIC is set,
 * the program prints the command's outcome, and fails unless the command was accepted.
 */
public class Publish {
  private static final Duration VALID = Duration.ofMinutes(5);
  private static final Duration WAIT = Duration.ofSeconds(30);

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
    String replyTopic = System.getenv().getOrDefault("REPLY_TOPIC", "");
    JsonObject reply;
    // The replies are opened first, so that none is missed.
    try (var replies = replyTopic.isEmpty() ? null : openReplies(brokers, replyTopic);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      RecordMetadata sent = producer.send(record).get();
      if (replies == null) {
        return;
      }

      reply = awaitReply(replies, commandId, sent);
    }

    if (reply == null) {
      System.err.println(
          "no reply, so the outcome is unknown: check the key, and send the command again with the same ID");
      System.exit(1);
    }

    System.out.println(reply);
    System.exit(reply.get("outcome").getAsString().equals("accepted") ? 0 : 1);
  }

  /** Returns a consumer at the end of the reply topic. It joins no group, and commits nothing. */
  static KafkaConsumer<String, String> openReplies(String brokers, String topic) {
    Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "allow.auto.create.topics", false);
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
    if (partitions.isEmpty()) {
      consumer.close();
      throw new IllegalArgumentException("the topic " + topic + " does not exist");
    }

    consumer.assign(partitions);
    consumer.endOffsets(partitions).forEach(consumer::seek);
    return consumer;
  }

  /** Returns the reply to a record, or null. The offset tells this attempt from earlier ones with the same ID. */
  static JsonObject awaitReply(KafkaConsumer<String, String> consumer, String commandId, RecordMetadata sent) {
    Instant deadline = Instant.now().plus(WAIT);
    while (Instant.now().isBefore(deadline)) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        JsonObject reply = JsonParser.parseString(record.value()).getAsJsonObject();
        if (reply.get("commandId").getAsString().equals(commandId)
            && reply.get("partition").getAsInt() == sent.partition()
            && reply.get("offset").getAsLong() == sent.offset()) {
          return reply;
        }
      }
    }

    return null;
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
