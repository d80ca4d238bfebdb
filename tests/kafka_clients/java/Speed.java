// Loads with records of 1 KiB for the figures of docs/adr/110 and 111. Each warms up for as long as it then measures.
//   Speed BOOTSTRAP TOPIC SECONDS flush|commit PRODUCERS    100 records to one partition, a flush, perhaps a commit
//   Speed BOOTSTRAP TOPIC SECONDS update MB_PER_SECOND      random ones of a million keys

import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Vector;
import java.util.stream.IntStream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

public class Speed {
    static final byte[] VALUE = new byte[1024];
    static String bootstrap, topic;
    static long measuredFrom, end;

    public static void main(String[] arguments) throws InterruptedException {
        bootstrap = arguments[0];
        topic = arguments[1];
        int seconds = Integer.parseInt(arguments[2]), amount = Integer.parseInt(arguments[4]);
        measuredFrom = System.nanoTime() + seconds * 1_000_000_000L;
        end = measuredFrom + seconds * 1_000_000_000L;
        if (arguments[3].equals("update")) {
            System.out.printf("%.0f MB/s%n", update(amount) / 1e6 / seconds);
            return;
        }
        var commits = arguments[3].equals("commit");
        var times = new Vector<Double>();
        var threads = IntStream.range(0, amount).mapToObj(key -> new Thread(() -> rounds(key, commits, times))).toList();
        threads.forEach(Thread::start);
        for (var thread : threads) thread.join();
        Collections.sort(times);
        System.out.printf("%d records/s; %s: median %.1f ms, p99 %.1f ms%n", times.size() * 100L / seconds, arguments[3],
            times.get(times.size() / 2), times.get(times.size() * 99 / 100));
    }

    static KafkaProducer<Integer, byte[]> producer(Map<String, Object> more) {
        var settings = new HashMap<>(more);
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "batch.size", 256 * 1024));
        return new KafkaProducer<>(settings, new IntegerSerializer(), new ByteArraySerializer());
    }

    static void send(KafkaProducer<Integer, byte[]> producer, int key) {
        producer.send(new ProducerRecord<>(topic, key, VALUE), (stored, error) -> {
            if (error == null) return;
            error.printStackTrace();
            System.exit(1);
        });
    }

    static void rounds(int key, boolean commits, List<Double> times) {
        try (var producer = producer(commits ? Map.of("transactional.id", "speed-" + key) : Map.of())) {
            if (commits) producer.initTransactions();
            while (System.nanoTime() < end) {
                if (commits) producer.beginTransaction();
                for (int count = 0; count < 100; count++) send(producer, key);
                if (commits) producer.flush();
                long began = System.nanoTime();
                if (commits) producer.commitTransaction();
                else producer.flush();
                if (began >= measuredFrom) times.add((System.nanoTime() - began) / 1e6);
            }
        }
    }

    static long update(int megabytesPerSecond) throws InterruptedException {
        long began = System.nanoTime(), measured = 0;
        var random = new Random(1);
        try (var producer = producer(Map.of())) {
            for (long sent = 0, now = began; now < end; sent += VALUE.length, now = System.nanoTime()) {
                if (sent * 1000 / megabytesPerSecond > now - began) Thread.sleep(1);
                send(producer, random.nextInt(1_000_000));
                if (now >= measuredFrom) measured += VALUE.length;
            }
        }
        return measured;
    }
}
