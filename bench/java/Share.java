// Runs Kafka's ShareConsumerPerformance again and again in one JVM: Share BOOTSTRAP PARTITIONS.
// Each line `BYTES RECORDS CONSUMERS` of standard input is a run with a new group. harness/driver.py describes the output.
//
// The tool's own rate includes the time to join, which in Kafka is longer than the run. So its consumers are wrapped: each
// waits with its first records until all have some, and the clock runs from then until the last records arrive.

import java.lang.reflect.Proxy;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.ShareConsumerPerformance;

public class Share {
    final AtomicLong timed = new AtomicLong(), received = new AtomicLong(), failedAcks = new AtomicLong();
    final CyclicBarrier joined;
    volatile long began, ended;

    Share(int consumers) {
        joined = new CyclicBarrier(consumers, () -> {
            System.out.println("BEGUN");
            began = System.nanoTime();
        });
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var admin = Admin.create(settings);
        var topics = new HashSet<String>();
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            int bytes = input.nextInt(), records = input.nextInt(), consumers = input.nextInt();
            String topic = records + "-of-" + bytes, group = "share-" + System.nanoTime();
            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest))).all().get();
            if (topics.add(topic)) {
                admin.createTopics(List.of(new NewTopic(topic, Integer.parseInt(arguments[1]), (short) 1))).all().get();
                fill(settings, new ProducerRecord<>(topic, new byte[bytes]), records);
            }
            var options = "--bootstrap-server %s --topic %s --group %s --num-records %s --threads %s --timeout 60000";
            new Share(consumers).run(options.formatted(arguments[0], topic, group, records, consumers).split(" "), records);
        }
    }

    static void fill(Map<String, Object> settings, ProducerRecord<byte[], byte[]> record, int records) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            // Kafka may refuse the first batch for a new topic and take the second, after which the producer is stuck.
            producer.send(record).get();
            for (int sent = 1; sent < records; sent++) producer.send(record);
        }
    }

    void run(String[] options, int records) throws Exception {
        var tool = ShareConsumerPerformance.class.getDeclaredMethod("run", String[].class, Function.class);
        tool.setAccessible(true);
        tool.invoke(null, options, (Function<Properties, Object>) this::consumer);
        if (received.get() != records || failedAcks.get() > 0) {
            System.out.println("FAILED " + received + " of " + records + " records came, and " + failedAcks + " acks failed");
        } else {
            System.out.println("ENDED rate=" + timed.get() * 1e9 / (ended - began));
        }
    }

    void countFailedAcks(ShareConsumer<?, ?> consumer) {
        var errors = consumer.metrics().values().stream().filter(it -> it.metricName().name().equals("acknowledgements-error-total"));
        failedAcks.addAndGet(((Number) errors.findAny().orElseThrow().metricValue()).longValue());
    }

    Object consumer(Properties settings) {
        var consumer = new KafkaShareConsumer<byte[], byte[]>(settings);
        var hasJoined = new AtomicBoolean();
        Class<?>[] types = {ShareConsumer.class};
        return Proxy.newProxyInstance(Share.class.getClassLoader(), types, (proxy, method, arguments) -> {
            if (method.getName().equals("close")) countFailedAcks(consumer);
            var result = method.invoke(consumer, arguments);
            if (result instanceof ConsumerRecords<?, ?> records && !records.isEmpty()) {
                received.addAndGet(records.count());
                if (hasJoined.getAndSet(true)) {
                    timed.addAndGet(records.count());
                    ended = System.nanoTime();
                } else {
                    joined.await();
                }
            }
            return result;
        });
    }
}
