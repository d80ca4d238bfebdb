// Members of consumer groups and share groups, which behave as those of members.py: Members BOOTSTRAP TOPIC.
// Standard input has the lines `start NAME GROUP classic|consumer|share` and `stop NAME`. Each event is printed as
// `NANOSECONDS NAME EVENT PARTITION OFFSET`, with the time of the system's monotonic clock.

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Members {
    static final Duration POLL = Duration.ofMillis(100);
    static final Set<String> STOPPED = ConcurrentHashMap.newKeySet();

    public static void main(String[] arguments) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            if (input.next().equals("stop")) {
                STOPPED.add(input.next());
                continue;
            }
            String name = input.next(), group = input.next(), protocol = input.next();
            var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0], "group.id", group));
            var member = new Member(name, arguments[1], settings);
            new Thread(protocol.equals("share") ? member::work : () -> member.read(protocol)).start();
        }
    }

    record Member(String name, String topic, Map<String, Object> settings) {
        void read(String protocol) {
            settings.putAll(Map.of("group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", false));
            if (protocol.equals("classic")) settings.put("heartbeat.interval.ms", 300);
            var uncommitted = new HashMap<TopicPartition, OffsetAndMetadata>();
            try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
                    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                        partitions.forEach(one -> report("took", one.partition(), -1));
                    }

                    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                        // Without an argument, it would skip a partition whose new leader has not validated the position yet.
                        consumer.commitSync(Map.copyOf(uncommitted));
                        uncommitted.clear();
                        partitions.forEach(one -> report("gave_up", one.partition(), -1));
                    }

                    public void onPartitionsLost(Collection<TopicPartition> partitions) {
                        partitions.forEach(one -> report("lost", one.partition(), -1));
                    }
                });
                while (!STOPPED.contains(name)) {
                    for (var record : consumer.poll(POLL)) {
                        report("read", record.partition(), record.offset());
                        uncommitted.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
                    }
                }
            }
            report("left", -1, -1);
        }

        void work() {
            settings.put("share.acknowledgement.mode", "explicit");
            try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (!STOPPED.contains(name)) {
                    var records = consumer.poll(POLL);
                    if (records.isEmpty()) continue;
                    for (var record : records) {
                        consumer.acknowledge(record, AcknowledgeType.valueOf(outcome(record).toUpperCase(Locale.ROOT)));
                    }
                    var confirmed = new HashSet<Integer>();
                    consumer.commitSync().forEach((one, error) -> {
                        if (error.isEmpty()) confirmed.add(one.partition());
                    });
                    for (var record : records) {
                        var event = confirmed.contains(record.partition()) ? outcome(record) : "unconfirmed";
                        report(event, record.partition(), record.offset());
                    }
                }
            }
            report("left", -1, -1);
        }

        static String outcome(ConsumerRecord<String, String> record) {
            return record.value().equals("release") && record.deliveryCount().orElseThrow() > 1 ? "accept" : record.value();
        }

        void report(String event, int partition, long offset) {
            System.out.println(System.nanoTime() + " " + name + " " + event + " " + partition + " " + offset);
        }
    }
}
