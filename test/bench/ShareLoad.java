import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Consumes a topic with a new share group, and prints the records per second. The consumers have default settings.
 * Joining and the first third of the records, during which the JVM compiles, are not measured.
 *
 * <p>Arguments: BOOTSTRAP GROUP TOPIC RECORDS CONSUMERS
 */
public final class ShareLoad {
    public static void main(String[] args) throws Exception {
        String bootstrap = args[0], group = args[1], topic = args[2];
        long records = Long.parseLong(args[3]), warmup = records / 3;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest))).all().get();
        }
        AtomicLong consumed = new AtomicLong(), began = new AtomicLong(), ended = new AtomicLong();
        Callable<Void> consume = () -> {
            Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", group);
            try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (consumed.get() < records) {
                    long total = consumed.addAndGet(consumer.poll(Duration.ofMillis(100)).count());
                    if (total >= warmup) began.compareAndSet(0, System.nanoTime());
                    if (total >= records) ended.compareAndSet(0, System.nanoTime());
                }
            }
            return null;
        };
        var threads = Executors.newCachedThreadPool();
        try {
            List<Callable<Void>> consumers = new ArrayList<>();
            for (int i = 0; i < Integer.parseInt(args[4]); i++) consumers.add(consume);
            for (var result : threads.invokeAll(consumers)) result.get();
        } finally {
            threads.shutdown();
        }
        System.out.println((records - warmup) * 1e9 / (ended.get() - began.get()));
    }
}
