import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The client matrix's driver for Apache Kafka's Java client. ../README.md describes the protocol. */
record Driver(String broker, String topic) {
    private static final Duration POLL = Duration.ofSeconds(1);
    private static final Set<String> LEAVING = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) {
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> {
            String[] words = line.split(" ");
            Thread job = new Thread(() -> new Driver(args[0], words[1]).run(words));
            job.setDaemon(true);
            job.start();
        });
    }

    private void run(String[] words) {
        try {
            switch (words[0]) {
                case "read" -> read(words.length > 2 ? words[2] : "");
                case "copy" -> copy(words[2]);
                case "join" -> join(topic, words[2], List.of(words[3].split(",")), words.length > 4 ? words[4] : "");
                case "leave" -> LEAVING.add(topic);
                default -> throw new IllegalArgumentException("unknown command " + words[0]);
            }
        } catch (RuntimeException | ExecutionException | InterruptedException | LinkageError e) {
            e.printStackTrace();
            System.out.println(topic + " error " + e);
        }
    }

    private KafkaConsumer<byte[], byte[]> subscribe(boolean autoCommit, String rack) {
        Map<String, Object> config = Map.of("bootstrap.servers", broker, "client.id", topic, "group.id", topic,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest", "enable.auto.commit", autoCommit,
            "client.rack", rack);
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        if (rack.isEmpty()) {
            consumer.subscribe(List.of(topic));
        } else {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
        }
        return consumer;
    }

    private void read(String rack) {
        try (var consumer = subscribe(rack.isEmpty(), rack)) {
            while (true) {
                for (ConsumerRecord<byte[], byte[]> r : consumer.poll(POLL)) {
                    System.out.println(topic + " record " + r.offset() + " " + hex(r.key()) + " " + hex(r.value()));
                }
            }
        }
    }

    private void join(String group, String protocol, List<String> topics, String assignor) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", broker, "group.id", group, "group.protocol", protocol,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        if (protocol.equals("classic") && assignor.equals("cooperative-sticky")) {
            config.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
        }
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(topics);
            while (!LEAVING.remove(group)) {
                for (ConsumerRecord<byte[], byte[]> r : consumer.poll(POLL)) {
                    String name = group + "/" + r.topic() + "/" + r.partition();
                    System.out.println(name + " record " + r.offset() + " " + hex(r.key()) + " " + hex(r.value()));
                }
            }
        }
        System.out.println(group + " left");
    }

    private static String hex(byte[] bytes) {
        return bytes == null ? "" : HexFormat.of().formatHex(bytes);
    }

    private void copy(String output) throws ExecutionException, InterruptedException {
        Map<String, Object> config = Map.of("bootstrap.servers", broker, "transactional.id", topic);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            transact(producer, output, true);
            transact(producer, output, false);
        }
    }

    /** Copies with a new consumer, and returns after an abort. */
    private void transact(KafkaProducer<byte[], byte[]> producer, String output, boolean abort)
            throws ExecutionException, InterruptedException {
        try (var consumer = subscribe(false, "")) {
            while (true) {
                for (ConsumerRecord<byte[], byte[]> r : consumer.poll(POLL)) {
                    producer.beginTransaction();
                    producer.send(new ProducerRecord<>(output, r.key(), r.value())).get();
                    var offsets = Map.of(new TopicPartition(topic, r.partition()), new OffsetAndMetadata(r.offset() + 1));
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    if (abort && new String(r.key(), UTF_8).equals("abort")) {
                        producer.abortTransaction();
                        return;
                    }
                    producer.commitTransaction();
                }
            }
        }
    }
}
