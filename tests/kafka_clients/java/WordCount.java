// Counts the words of GUARANTEE-lines into GUARANTEE-counts with Kafka Streams: WordCount BOOTSTRAP GUARANTEE.
// Prints a line when it has rebuilt a part of its state, and closes in order on SIGTERM.

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.processor.StateRestoreListener;

public class WordCount {
    public static void main(String[] arguments) {
        var guarantee = arguments[1];
        var builder = new StreamsBuilder();
        builder.<String, String>stream(guarantee + "-lines")
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to(guarantee + "-counts");
        var settings = new StreamsConfig(Map.of(
            "bootstrap.servers", arguments[0], "application.id", guarantee, "processing.guarantee", guarantee,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "commit.interval.ms", 100, "session.timeout.ms", 10_000, "topic.max.compaction.lag.ms", "1000"));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new StateRestoreListener() {
            public void onRestoreStart(TopicPartition changelog, String store, long from, long until) {}
            public void onBatchRestored(TopicPartition changelog, String store, long last, long count) {}

            public void onRestoreEnd(TopicPartition changelog, String store, long count) {
                if (count > 0) System.out.println("restored " + count + " records from " + changelog);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
