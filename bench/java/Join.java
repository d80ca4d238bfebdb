// Keeps a group with `group.protocol=consumer`: Join BOOTSTRAP MEMBERS PARTITIONS. For each line of standard input, one more
// member joins while every partition gets five records a second, and leaves. harness/driver.py describes the output.

import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

public class Join {
    static final String NAME = "join";
    static final int HEARTBEAT_MS = 5_000;
    // By partition, in nanoseconds: when it was revoked, when its newest record was sent, and the longest way of a record.
    static final Map<Integer, Long> revoked = new ConcurrentHashMap<>(), newest = new ConcurrentHashMap<>();
    static final Map<Integer, Long> slowest = new ConcurrentHashMap<>();
    static String bootstrap;
    static int partitions;

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        partitions = Integer.parseInt(arguments[2]);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var admin = Admin.create(settings)) {
            admin.createTopics(List.of(new NewTopic(NAME, partitions, (short) 1))).all().get();
        }
        var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
        Runnable send = () -> all().forEach(at -> producer.send(new ProducerRecord<>(NAME, at, null, System.nanoTime())));
        var members = Stream.generate(() -> new Member(500)).limit(Integer.parseInt(arguments[1])).toList();
        members.forEach(Thread::start);
        var timer = Executors.newSingleThreadScheduledExecutor();
        for (var input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            until(() -> isBalanced(members));
            var sending = timer.scheduleAtFixedRate(send, 0, 200, TimeUnit.MILLISECONDS);
            var newcomer = new Member(10);
            measure(newcomer, Stream.concat(members.stream(), Stream.of(newcomer)).toList());
            sending.cancel(false);
            newcomer.stays = false;
            newcomer.join();
        }
        System.exit(0);
    }

    static void measure(Member newcomer, List<Member> members) throws InterruptedException {
        untilAllAreRead();
        // Otherwise the rounds would keep step with the heartbeats of the others.
        Thread.sleep(ThreadLocalRandom.current().nextInt(HEARTBEAT_MS));
        revoked.clear();
        slowest.clear();
        System.out.println("BEGUN");
        long began = System.nanoTime();
        newcomer.start();
        until(() -> isBalanced(members));
        untilAllAreRead();
        long unowned = newcomer.tookAt - revoked.values().stream().min(Long::compare).orElseThrow();
        long pause = all().filter(at -> !newcomer.held.contains(at)).mapToLong(slowest::get).max().orElseThrow();
        System.out.println("ENDED join_ms=" + (newcomer.tookAt - began) / 1e6 + " unowned_ms=" + unowned / 1e6
            + " pause_ms=" + pause / 1e6 + " revoked=" + revoked.size());
    }

    static IntStream all() {
        return IntStream.range(0, partitions);
    }

    static boolean isBalanced(List<Member> members) {
        var shares = members.stream().mapToInt(member -> member.held.size()).summaryStatistics();
        return shares.getSum() == partitions && shares.getMax() - shares.getMin() <= 1;
    }

    static void untilAllAreRead() throws InterruptedException {
        long now = System.nanoTime();
        until(() -> all().allMatch(at -> newest.getOrDefault(at, now) > now));
    }

    static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) Thread.sleep(20);
    }

    static class Member extends Thread implements ConsumerRebalanceListener {
        // Long fetches keep this group quiet while the other server is measured.
        final Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", NAME,
            "group.protocol", "consumer", "auto.offset.reset", "earliest", "fetch.max.wait.ms", 5_000);
        final KafkaConsumer<Long, Long> consumer = new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
        final Set<Integer> held = ConcurrentHashMap.newKeySet();
        final Duration poll;
        volatile boolean stays = true;
        volatile long tookAt;

        Member(int pollMs) {
            poll = Duration.ofMillis(pollMs);
        }

        public void run() {
            consumer.subscribe(List.of(NAME), this);
            while (stays) {
                for (var record : consumer.poll(poll)) {
                    slowest.merge(record.partition(), System.nanoTime() - record.value(), Math::max);
                    newest.put(record.partition(), record.value());
                }
            }
            consumer.close();
        }

        public void onPartitionsAssigned(Collection<TopicPartition> given) {
            for (var one : given) {
                tookAt = System.nanoTime();
                held.add(one.partition());
            }
        }

        public void onPartitionsRevoked(Collection<TopicPartition> taken) {
            for (var one : taken) {
                revoked.put(one.partition(), System.nanoTime());
                held.remove(one.partition());
            }
        }
    }
}
