package peer;

import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.MessageLite;
import java.lang.management.ManagementFactory;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * Decides the commands of `cqrsflow-bench commands` with Kafka Streams: each command is read, checked, looked up among the
 * accepted ones and decided; its event, its outcome and the order's new state are written in one transaction.
 *
 * <pre>
 * load TOPIC COMMANDS   writes commands to a new topic
 * run TOPIC COMMANDS    decides them; prints commands per second, and the CPU time of each in microseconds
 * </pre>
 */
public final class Orders {
  private static final String BROKERS = System.getenv("CQRSFLOW_KAFKA_BROKERS");
  private static final int PARTITIONS = 8;
  /** As many orders are unpaid at any time as in cqrsflow's benchmark. */
  private static final int WAITING = 8_000;

  private static final byte[] PLACE = bytes("order.v1.PlaceOrder");
  private static final byte[] PAY = bytes("order.v1.PayOrder");

  public static void main(String[] args) throws Exception {
    int commands = Integer.parseInt(args[2]);
    if (args[0].equals("load")) {
      load(args[1], commands);
    } else {
      run(args[1], commands);
    }
  }

  private static byte[] bytes(String s) {
    return s.getBytes(StandardCharsets.UTF_8);
  }

  private static void create(String... topics) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", BROKERS))) {
      admin.createTopics(Arrays.stream(topics).map(t -> new NewTopic(t, PARTITIONS, (short) 1)).toList()).all().get();
    }
  }

  private static void load(String topic, int commands) throws Exception {
    create(topic);
    Random random = new Random(1);
    List<Integer> unpaid = new ArrayList<>();
    int placed = 0;
    try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", BROKERS, "linger.ms", "5", "compression.type", "snappy"),
        new StringSerializer(), new ByteArraySerializer())) {
      for (int i = 0; i < commands; i++) {
        int order = placed;
        byte[] type = PLACE;
        byte[] body = new byte[0];
        if (unpaid.size() <= Math.min(WAITING, i / 10)) {
          body = someOrder(random).toByteArray();
          unpaid.add(order);
          placed++;
        } else {
          int at = random.nextInt(unpaid.size());
          order = unpaid.set(at, unpaid.get(unpaid.size() - 1));
          unpaid.remove(unpaid.size() - 1);
          type = PAY;
        }
        Headers headers = new RecordHeaders().add("ce_id", bytes("c-" + i)).add("ce_type", type);
        producer.send(new ProducerRecord<>(topic, null, "order-" + order, body, headers));
      }
    }
  }

  private static PlaceOrder someOrder(Random random) {
    String[] words = {"amber", "birch", "cedar", "delta", "ember", "fjord", "grove", "harbor", "indigo", "juniper"};
    var order = PlaceOrder.newBuilder().setCustomer("c-%05d".formatted(random.nextInt(20_000)));
    for (int i = 0, lines = 1 + random.nextInt(3); i < lines; i++) {
      int cents = 100 + random.nextInt(10_000);
      order.addLines(Line.newBuilder().setSku("sku-%d-%04d".formatted(i, random.nextInt(10_000)))
          .setName(words[random.nextInt(words.length)] + " " + words[random.nextInt(words.length)]).setQuantity(1 + random.nextInt(4))
          .setPrice(Money.newBuilder().setAmount("%d.%02d".formatted(cents / 100, cents % 100)).setCurrency("USD")));
    }
    if (random.nextInt(5) == 0) {
      order.setNotes("please leave it at the " + words[random.nextInt(words.length)] + " door");
    }
    return order.build();
  }

  private static void run(String topic, int commands) throws Exception {
    String id = topic + "-" + System.currentTimeMillis();
    create(id + "-events", id + "-outcomes");
    AtomicLong done = new AtomicLong();
    AtomicLong began = new AtomicLong();
    AtomicLong ended = new AtomicLong();
    Runnable count = () -> {
      began.compareAndSet(0, System.nanoTime());
      if (done.incrementAndGet() == commands) {
        ended.set(System.nanoTime());
      }
    };
    Properties settings = settings(BROKERS, id);
    Topology topology = topology(topic, id, List.of("events", "outcomes"), count);
    var process = (com.sun.management.OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
    long cpu = process.getProcessCpuTime();
    KafkaStreams streams = new KafkaStreams(topology, settings);
    streams.start();
    while (ended.get() == 0) {
      Thread.sleep(5);
    }
    streams.close();
    cpu = process.getProcessCpuTime() - cpu;
    streams.cleanUp();
    System.out.printf("%.0f %.1f%n", commands / ((ended.get() - began.get()) / 1e9), cpu / 1e3 / commands);
  }

  static Properties settings(String brokers, String id) throws Exception {
    var folder = Files.createTempDirectory("orders");
    Properties settings = new Properties();
    settings.putAll(Map.of("application.id", id, "bootstrap.servers", brokers, "processing.guarantee", "exactly_once_v2",
        "num.stream.threads", "2", "auto.offset.reset", "earliest", "state.dir", folder.toString(), "replication.factor", "1",
        "producer.compression.type", "snappy", "producer.batch.size", "262144", "producer.linger.ms", "5"));
    // As a team would tune it for a backlog: fewer commits, larger polls, and a cache for all hot states.
    settings.putAll(Map.of("commit.interval.ms", "1000", "statestore.cache.max.bytes", "134217728", "max.poll.records", "5000"));
    return settings;
  }

  /** Each output is the topic ID-OUTPUT. "events" and "outcomes" are required, and "states" is optional. */
  static Topology topology(String commands, String id, List<String> outputs, Runnable count) {
    Topology topology = new Topology();
    topology.addSource("commands", new StringDeserializer(), new ByteArrayDeserializer(), commands);
    topology.addProcessor("decide", () -> new Decide(count, outputs.contains("states")), "commands");
    topology.addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("orders"), Serdes.String(), Serdes.ByteArray())
        .withCachingEnabled(), "decide");
    for (String output : outputs) {
      topology.addSink(output, id + "-" + output, new StringSerializer(), new ByteArraySerializer(), "decide");
    }
    return topology;
  }

  /** Decides the commands of some partitions. */
  private static final class Decide implements Processor<String, byte[], String, byte[]> {
    private static final Pattern CUSTOMER = Pattern.compile("(?![.]+$)[A-Za-z0-9._:-]{1,128}");
    private static final Pattern AMOUNT = Pattern.compile("[0-9]{1,12}([.][0-9]{1,2})?");
    private static final Pattern CURRENCY = Pattern.compile("[A-Z]{3}");

    private final Runnable count;
    private final boolean publishesStates;
    private ProcessorContext<String, byte[]> context;
    private KeyValueStore<String, byte[]> orders;

    Decide(Runnable count, boolean publishesStates) {
      this.publishesStates = publishesStates;
      this.count = count;
    }

    @Override
    public void init(ProcessorContext<String, byte[]> c) {
      context = c;
      orders = c.getStateStore("orders");
    }

    @Override
    public void process(Record<String, byte[]> command) {
      try {
        decide(command);
      } catch (InvalidProtocolBufferException e) {
        answer(command, Outcome.newBuilder().setCode("malformed_command"));
      }
      count.run();
    }

    private void decide(Record<String, byte[]> command) throws InvalidProtocolBufferException {
      String id = new String(command.headers().lastHeader("ce_id").value(), StandardCharsets.UTF_8);
      boolean placing = Arrays.equals(command.headers().lastHeader("ce_type").value(), PLACE);
      PlaceOrder place = placing ? PlaceOrder.parseFrom(command.value()) : null;
      if (placing && !valid(place)) {
        answer(command, Outcome.newBuilder().setCode("invalid_command"));
        return;
      }
      byte[] stored = orders.get(command.key());
      OrderState state = stored == null ? OrderState.getDefaultInstance() : OrderState.parseFrom(stored);
      Outcome.Builder outcome = Outcome.newBuilder().setVersion(state.getVersion());
      if (state.getCommandsList().contains(id)) {
        answer(command, outcome.setReplayed(true));
        return;
      }
      if (placing == state.hasPlaced() || state.getPaidAt() != 0) {
        answer(command, outcome.setCode(placing ? "order_already_placed" : "order_not_placed"));
        return;
      }
      OrderState.Builder next = state.toBuilder().setVersion(state.getVersion() + 1).addCommands(id);
      MessageLite event;
      if (placing) {
        OrderPlaced placed = placed(place, command.timestamp());
        next.setPlaced(placed);
        event = placed;
      } else {
        OrderPlaced placed = state.getPlaced();
        next.setPaidAt(command.timestamp());
        event = OrderPaid.newBuilder().setCustomer(placed.getCustomer()).setTotal(placed.getTotal())
            .setUnits(placed.getLinesList().stream().mapToInt(Line::getQuantity).sum()).setPaidAt(command.timestamp()).build();
      }
      byte[] encoded = next.build().toByteArray();
      orders.put(command.key(), encoded);
      if (publishesStates) {
        context.forward(command.withValue(encoded).withHeaders(new RecordHeaders()), "states");
      }
      context.forward(command.withValue(event.toByteArray()).withHeaders(headers(command, next.getVersion())), "events");
      answer(command, outcome.setVersion(next.getVersion()));
    }

    private void answer(Record<String, byte[]> command, Outcome.Builder outcome) {
      context.forward(command.withValue(outcome.build().toByteArray()).withHeaders(headers(command, outcome.getVersion())), "outcomes");
    }

    /** As many headers as cqrsflow's events have, so that others can read them without the schema. */
    private static Headers headers(Record<String, byte[]> command, int version) {
      Header id = command.headers().lastHeader("ce_id");
      byte[] time = bytes(Long.toString(command.timestamp()));
      return new RecordHeaders().add("ce_specversion", bytes("1.0")).add("ce_source", bytes("orders")).add("ce_id", id.value())
          .add("ce_type", command.headers().lastHeader("ce_type").value()).add("ce_time", time).add("ce_recordedtime", time)
          .add("ce_streamversion", bytes(Integer.toString(version))).add("ce_causationid", id.value());
    }

    /** The rules of examples/shop/order/v1, and those of its decider. */
    private static boolean valid(PlaceOrder order) {
      int lines = order.getLinesCount();
      if (!CUSTOMER.matcher(order.getCustomer()).matches() || lines < 1 || lines > 1000 || order.getNotes().length() > 10_000) {
        return false;
      }
      var skus = new HashSet<String>();
      String currency = price(order.getLines(0)).getCurrency();
      for (Line line : order.getLinesList()) {
        Money price = price(line);
        int sku = line.getSku().length();
        if (line.hasPrice() == line.hasTotal() || sku < 1 || sku > 64 || line.getName().length() > 200 || line.getQuantity() < 1
            || line.getQuantity() > 1_000_000 || !AMOUNT.matcher(price.getAmount()).matches()
            || !CURRENCY.matcher(price.getCurrency()).matches() || !price.getCurrency().equals(currency) || !skus.add(line.getSku())) {
          return false;
        }
      }
      return true;
    }

    private static Money price(Line line) {
      return line.hasPrice() ? line.getPrice() : line.getTotal();
    }

    private static OrderPlaced placed(PlaceOrder order, long at) {
      var placed = OrderPlaced.newBuilder().setCustomer(order.getCustomer()).setNotes(order.getNotes()).setPlacedAt(at);
      BigDecimal sum = BigDecimal.ZERO;
      for (Line line : order.getLinesList()) {
        BigDecimal total = new BigDecimal(price(line).getAmount());
        if (line.hasPrice()) {
          total = total.multiply(BigDecimal.valueOf(line.getQuantity()));
        }
        sum = sum.add(total);
        placed.addLines(line.toBuilder().clearPrice().setTotal(money(total, price(line).getCurrency())));
      }
      return placed.setTotal(money(sum, price(order.getLines(0)).getCurrency())).build();
    }

    private static Money money(BigDecimal amount, String currency) {
      return Money.newBuilder().setAmount(amount.toPlainString()).setCurrency(currency).build();
    }
  }
}
