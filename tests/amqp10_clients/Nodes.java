import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import org.apache.qpid.jms.JmsConnectionFactory;

/** The nodes under test, which tests/clients/amqp10_clients.rs starts and names in the environment. */
final class Nodes {
    /** The timeout of every wait; long, because the machine may be busy. */
    static final long PATIENCE_MS = 60_000;

    private static final List<String> ADDRESSES = List.of(System.getenv("AMQP_SERVERS").split(","));
    private static final BufferedReader HARNESS = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    private Nodes() {}

    /** Connects to a node. The numbers wrap around, so a test for three nodes also runs on one. */
    static JMSContext connect(int node, int mode, String options) {
        String url = "amqp://" + ADDRESSES.get((node - 1) % ADDRESSES.size()) + "?" + options;
        return new JmsConnectionFactory(url).createContext("guest", "guest", mode);
    }

    /** Connects without prefetch, so that `receiveNoWait` asks the queue. */
    static JMSContext connect(int node, int mode) {
        return connect(node, mode, "jms.prefetchPolicy.all=0");
    }

    static JMSContext connect(int node) {
        return connect(node, JMSContext.AUTO_ACKNOWLEDGE);
    }

    static JMSContext connectWithFailover(int mode) {
        String all = ADDRESSES.stream().map(address -> "amqp://" + address).collect(Collectors.joining(","));
        String options = "failover.randomize=true&failover.maxReconnectDelay=200&jms.prefetchPolicy.all=20";
        return new JmsConnectionFactory("failover:(" + all + ")?" + options).createContext("guest", "guest", mode);
    }

    static int count() {
        return ADDRESSES.size();
    }

    /** Runs `highwater` with the words of a line. */
    static void command(String line) throws IOException, InterruptedException {
        List<String> words = new ArrayList<>(List.of(line.split(" ")));
        words.add(0, System.getenv("HIGHWATER_BINARY"));
        expect(new ProcessBuilder(words).inheritIO().start().waitFor(), 0);
    }

    /** Has the harness kill or start nodes. */
    static void ask(String request) throws IOException {
        System.out.println(request);
        expect(HARNESS.readLine(), "DONE");
    }

    /** Returns the texts that a consumer without prefetch can get now. */
    static List<String> drain(JMSConsumer consumer) {
        List<String> texts = new ArrayList<>();
        for (String text; (text = consumer.receiveBodyNoWait(String.class)) != null; ) {
            texts.add(text);
        }
        return texts;
    }

    static void expect(Object actual, Object expected) {
        if (!Objects.equals(actual, expected)) {
            throw new AssertionError("expected " + expected + ", but got " + actual);
        }
    }
}
