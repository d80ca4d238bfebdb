// Prints the offsets that Kafka's client for Java reads; tests/mirror_clients/readers.py has the arguments.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class Offsets {
    public record Job(String name, boolean committed, int bytes, Map<String, Long> starts) {}

    public static void main(String[] arguments) throws Exception {
        for (var job : new ObjectMapper().readValue(arguments[2], Job[].class)) {
            new Thread(() -> read(arguments[1], job)).start();
        }
    }

    static void read(String server, Job job) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", server,
            "client.id", job.name,
            "isolation.level", job.committed ? "read_committed" : "read_uncommitted",
            "max.partition.fetch.bytes", job.bytes,
            "fetch.max.wait.ms", 1000,
            "auto.offset.reset", "none");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(job.starts.keySet().stream().map(topic -> new TopicPartition(topic, 0)).toList());
        job.starts.forEach((topic, start) -> consumer.seek(new TopicPartition(topic, 0), start));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(job.name + " " + record.topic() + " " + record.offset());
            }
        }
    }
}
