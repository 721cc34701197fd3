import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A share consumer with explicit acknowledgement that runs until it is killed.
 *
 * <p>Arguments: BOOTSTRAP GROUP TOPIC [NAME=VALUE ...], where the last ones are consumer configs.
 *
 * <p>It releases a record whose value starts with "fail", rejects one that starts with "reject", and
 * accepts the others. One that starts with "renew" has its lock renewed once before that. It prints
 * "delivered VALUE" for each delivery, and "accepted VALUE" or "renewed VALUE" once the broker has
 * confirmed it.
 */
public class ShareWorker {
    public static void main(String[] args) {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("group.id", args[1]);
        config.put("share.acknowledgement.mode", "explicit");
        for (String setting : List.of(args).subList(3, args.length)) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            ShareWorker worker = new ShareWorker(consumer);
            while (true) {
                worker.process(consumer.poll(Duration.ofSeconds(1)));
            }
        }
    }

    private final KafkaShareConsumer<String, String> consumer;
    /** The values whose lock was renewed. The next poll returns their records again. */
    private final Set<String> renewed = new HashSet<>();

    private ShareWorker(KafkaShareConsumer<String, String> consumer) {
        this.consumer = consumer;
    }

    private record Decision(ConsumerRecord<String, String> record, AcknowledgeType type) {}

    private void process(ConsumerRecords<String, String> records) {
        List<Decision> renewals = new ArrayList<>();
        List<Decision> others = new ArrayList<>();
        for (var record : records) {
            AcknowledgeType type = decide(record.value());
            (type == AcknowledgeType.RENEW ? renewals : others).add(new Decision(record, type));
        }
        // The 4.3.1 client can stall if one commitSync sends renewals to only some of its brokers.
        commit(others);
        commit(renewals);
    }

    private void commit(List<Decision> decisions) {
        if (decisions.isEmpty()) {
            return;
        }
        for (Decision decision : decisions) {
            consumer.acknowledge(decision.record(), decision.type());
        }
        Map<TopicPartition, Optional<KafkaException>> results = consumer.commitSync().entrySet().stream()
                .collect(Collectors.toMap(e -> e.getKey().topicPartition(), Map.Entry::getValue));
        for (Decision decision : decisions) {
            var record = decision.record();
            Optional<KafkaException> error = results.get(new TopicPartition(record.topic(), record.partition()));
            if (error == null || error.isPresent()) {
                continue;
            }
            if (decision.type() == AcknowledgeType.ACCEPT) {
                System.out.println("accepted " + record.value());
            } else if (decision.type() == AcknowledgeType.RENEW) {
                System.out.println("renewed " + record.value());
            }
        }
    }

    private AcknowledgeType decide(String value) {
        if (renewed.remove(value)) {
            return AcknowledgeType.ACCEPT;
        }
        System.out.println("delivered " + value);
        if (value.startsWith("renew")) {
            renewed.add(value);
            return AcknowledgeType.RENEW;
        }
        if (value.startsWith("fail")) {
            return AcknowledgeType.RELEASE;
        }
        return value.startsWith("reject") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }
}
