import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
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
 * For each bootstrap address on stdin, consumes a topic with a new share group and prints the records per second. The
 * consumers have default settings. Joining and the first third of the records are not measured.
 *
 * <p>Arguments: TOPIC RECORDS CONSUMERS
 */
public final class ShareLoad {
    public static void main(String[] args) throws Exception {
        var addresses = new Scanner(System.in);
        for (int group = 0; addresses.hasNext(); group++) {
            double rate = measure(addresses.next(), "workers" + group, args[0], Long.parseLong(args[1]), Integer.parseInt(args[2]));
            System.out.println("rate " + rate);
        }
    }

    private static double measure(String bootstrap, String group, String topic, long records, int members) throws Exception {
        long warmup = records / 3;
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
            for (int i = 0; i < members; i++) consumers.add(consume);
            for (var result : threads.invokeAll(consumers)) result.get();
        } finally {
            threads.shutdown();
        }
        return (records - warmup) * 1e9 / (ended.get() - began.get());
    }
}
