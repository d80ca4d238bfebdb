// Copies the topic `input` to the topic `java`, exactly once, and aborts every fourth transaction: Copier BOOTSTRAP.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Copier {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "transactional.id", "java", "group.id", "java", "group.instance.id", "one",
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "max.poll.records", 10);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("input"));
        for (int count = 0; ; ) {
            var records = consumer.poll(Duration.ofMillis(50));
            while (!records.isEmpty()) {
                producer.beginTransaction();
                records.forEach(record -> producer.send(new ProducerRecord<>("java", record.value(), record.value())));
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.flush();
                if (++count % 4 != 0) {
                    producer.commitTransaction();
                    break;
                }
                producer.abortTransaction();
            }
        }
    }
}
