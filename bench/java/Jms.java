import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.ToDoubleFunction;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Measures running brokers with Qpid JMS, in interleaved rounds: Jms.java NAME,URL,QUEUE,PID...
 *
 * <p>Producers send persistent messages of 1 KiB through a queue to one consumer. The rate is that of the consumer.
 */
public class Jms {
    static final int ROUNDS = 5;
    static final long WARM_UP_MS = 1_000;
    static final long MEASURED_MS = 4_000;
    static final byte[] BODY = new byte[1_024];
    static final List<Load> LOADS = List.of(new Load(1, 500), new Load(16, 1));

    /** `unconfirmed` counts for each producer. With 1, it waits in each send, as JMS does by default. */
    record Load(int producers, int unconfirmed) {}

    record Result(double perSecond, double cpuMicros) {}

    record Broker(String name, String url, String queue, ProcessHandle process) {
        static Broker of(String argument) {
            String[] parts = argument.split(",");
            return new Broker(parts[0], parts[1], parts[2], ProcessHandle.of(Long.parseLong(parts[3])).orElseThrow());
        }

        Connection connect() throws JMSException {
            return new JmsConnectionFactory(url).createConnection("guest", "guest");
        }

        Duration cpuTime() {
            return process.info().totalCpuDuration().orElseThrow();
        }
    }

    record Window(Semaphore room) implements CompletionListener {
        public void onCompletion(Message message) {
            room.release();
        }

        public void onException(Message message, Exception failure) {
            fail(failure);
        }
    }

    public static void main(String[] arguments) throws Exception {
        List<Broker> brokers = Arrays.stream(arguments).map(Broker::of).toList();
        for (Load load : LOADS) {
            Result[][] results = new Result[brokers.size()][ROUNDS + 1];
            for (int round = 0; round <= ROUNDS; round++) {
                for (int turn = 0; turn < brokers.size(); turn++) {
                    int index = (round + turn) % brokers.size();
                    results[index][round] = measure(brokers.get(index), load);
                }
            }
            for (int index = 0; index < brokers.size(); index++) {
                // The first round warms up the virtual machines.
                List<Result> counted = Arrays.stream(results[index]).skip(1).toList();
                System.out.printf("%s, %s: %s messages/s, %s us of the broker's CPU time for each%n", load,
                        brokers.get(index).name, summary(counted, Result::perSecond), summary(counted, Result::cpuMicros));
            }
        }
    }

    static String summary(List<Result> results, ToDoubleFunction<Result> figure) {
        double[] sorted = results.stream().mapToDouble(figure).sorted().toArray();
        return String.format("%.0f (%.0f to %.0f)", sorted[sorted.length / 2], sorted[0], sorted[sorted.length - 1]);
    }

    static Result measure(Broker broker, Load load) throws Exception {
        AtomicLong sent = new AtomicLong();
        AtomicLong received = new AtomicLong();
        AtomicBoolean isOver = new AtomicBoolean();
        try (Connection connection = broker.connect()) {
            Session session = connection.createSession();
            session.createConsumer(session.createQueue(broker.queue)).setMessageListener(it -> received.incrementAndGet());
            connection.start();
            List<Thread> producers = new ArrayList<>();
            for (int count = 0; count < load.producers; count++) {
                producers.add(new Thread(() -> sent.addAndGet(produce(broker, load, isOver))));
            }
            producers.forEach(Thread::start);
            Thread.sleep(WARM_UP_MS);
            long before = received.get();
            Duration cpuBefore = broker.cpuTime();
            long start = System.nanoTime();
            Thread.sleep(MEASURED_MS);
            double count = received.get() - before;
            double seconds = (System.nanoTime() - start) / 1e9;
            Result result = new Result(count / seconds, broker.cpuTime().minus(cpuBefore).toNanos() / 1e3 / count);
            isOver.set(true);
            for (Thread producer : producers) {
                producer.join();
            }
            // The next round begins with an empty queue.
            while (received.get() < sent.get()) {
                Thread.sleep(10);
            }
            return result;
        }
    }

    /** Returns the number of confirmed messages. */
    static long produce(Broker broker, Load load, AtomicBoolean isOver) {
        long count = 0;
        try (Connection connection = broker.connect()) {
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createQueue(broker.queue));
            Window window = new Window(new Semaphore(load.unconfirmed));
            for (; !isOver.get(); count++) {
                BytesMessage message = session.createBytesMessage();
                message.writeBytes(BODY);
                if (load.unconfirmed == 1) {
                    producer.send(message);
                } else {
                    window.room.acquire();
                    producer.send(message, window);
                }
            }
            window.room.acquire(load.unconfirmed);
        } catch (JMSException | InterruptedException failure) {
            fail(failure);
        }
        return count;
    }

    static void fail(Exception failure) {
        failure.printStackTrace();
        System.exit(1);
    }
}
