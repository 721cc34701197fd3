import java.io.PrintStream;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application for Kafka's Java client. main.go describes the protocol. */
public final class Clients {
    private static final PrintStream OUT = System.out;

    public static void main(String[] roles) {
        System.setOut(System.err); // Log4j writes to the standard output.
        for (String role : roles) {
            new Thread(() -> run(role.split(":"))).start();
        }
    }

    private static void run(String[] role) {
        String id = role[1];
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", System.getenv("KAFKA_SERVERS"), "client.id", id));
        for (String setting : List.of(role).subList(2, role.length)) {
            settings.put(setting.split("=")[0], setting.split("=")[1]);
        }
        try {
            switch (role[0]) {
                case "writer" -> write(id, settings);
                case "group" -> consume(id, settings);
                default -> throw new IllegalArgumentException("unknown role " + role[0]);
            }
        } catch (InterruptedException | RuntimeException error) {
            OUT.println(id + " error " + error);
        }
    }

    private static void write(String id, Map<String, Object> settings) throws InterruptedException {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; ; n++) {
                String value = id + " " + n;
                producer.send(new ProducerRecord<>("written", n % 6, null, value),
                        (stored, error) -> OUT.println(error == null ? value : id + " error " + error));
                Thread.sleep(50);
            }
        }
    }

    private static void consume(String id, Map<String, Object> settings) {
        settings.putAll(Map.of("group.id", id, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("read"));
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> OUT.println(id + " " + record.value()));
            }
        }
    }
}
