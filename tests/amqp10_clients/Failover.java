import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Queue;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

/** Transacted clients with `failover:` move messages between two queues while nodes are killed. Each arrives once. */
final class Failover {
    private static final int MESSAGES = 3_000;
    private static final int MOVERS = 3;
    private static final int KILLS = Integer.getInteger("kills", 3);

    private final Semaphore commits = new Semaphore(0);
    private volatile boolean isOver;

    public static void main(String[] arguments) throws Exception {
        List<String> sent = IntStream.range(0, MESSAGES).mapToObj(String::valueOf).sorted().toList();
        try (JMSContext context = Nodes.connect(1, JMSContext.SESSION_TRANSACTED)) {
            sent.forEach(text -> context.createProducer().send(context.createQueue("left"), text));
            context.commit();
        }
        new Failover().moveDuringKills();
        // Each move has taken a message from one queue to the other, so together they have each message once.
        try (JMSContext context = Nodes.connectWithFailover(JMSContext.CLIENT_ACKNOWLEDGE)) {
            Nodes.expect(takeAll(context).stream().sorted().toList(), sent);
        }
    }

    private void moveDuringKills() throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(MOVERS, work -> {
            Thread thread = new Thread(work);
            thread.setDaemon(true);
            return thread;
        });
        List<Future<?>> movers = IntStream.range(0, MOVERS).<Future<?>>mapToObj(it -> pool.submit(this::move)).toList();
        for (int kill = 0; kill < KILLS; kill++) {
            awaitCommits();
            Nodes.ask("KILL NODE " + (kill % 3 + 1));
            awaitCommits();
            Nodes.ask("START NODES");
        }
        isOver = true;
        for (Future<?> mover : movers) {
            mover.get(Nodes.PATIENCE_MS, TimeUnit.MILLISECONDS);
        }
    }

    private void awaitCommits() throws InterruptedException {
        commits.drainPermits();
        Nodes.expect(commits.tryAcquire(20, Nodes.PATIENCE_MS, TimeUnit.MILLISECONDS), true);
    }

    /** Moves in both directions, so that the work never runs out. */
    private void move() {
        try (JMSContext context = Nodes.connectWithFailover(JMSContext.SESSION_TRANSACTED)) {
            while (!isOver) {
                moveUntilFailure(context);
            }
        }
    }

    /** Closes its consumers, because after a failed commit Qpid JMS may return prefetched messages that it has released. */
    private void moveUntilFailure(JMSContext context) {
        Queue left = context.createQueue("left");
        Queue right = context.createQueue("right");
        try (JMSConsumer fromLeft = context.createConsumer(left);
                JMSConsumer fromRight = context.createConsumer(right)) {
            while (!isOver) {
                if (moveSome(context, fromLeft, right, 3) + moveSome(context, fromRight, left, 2) > 0) {
                    context.commit();
                    commits.release();
                }
            }
        } catch (JMSRuntimeException failure) {
            System.out.println("rolled back: " + failure.getMessage());
            context.rollback();
        }
    }

    private static int moveSome(JMSContext context, JMSConsumer source, Queue target, int most) {
        int count = 0;
        for (String text; count < most && (text = source.receiveBody(String.class, 50)) != null; count++) {
            context.createProducer().send(target, text);
        }
        return count;
    }

    private static List<String> takeAll(JMSContext context) {
        List<String> texts = new ArrayList<>();
        List<JMSConsumer> consumers =
                List.of(context.createConsumer(context.createQueue("left")), context.createConsumer(context.createQueue("right")));
        long deadline = System.currentTimeMillis() + Nodes.PATIENCE_MS;
        // A transaction of a killed node holds its messages until its timeout.
        do {
            consumers.forEach(consumer -> texts.addAll(Nodes.drain(consumer)));
        } while (texts.size() < MESSAGES && System.currentTimeMillis() < deadline);
        return texts;
    }
}
