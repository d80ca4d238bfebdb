import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Measures what a selector costs the other consumer of a queue, in interleaved rounds: JmsSelector.java URL
 *
 * <p>One consumer empties a backlog. In every second run, another searches that backlog meanwhile for a message that is not there.
 */
public class JmsSelector {
    static final int ROUNDS = 5;
    static final int BACKLOG = 200_000;
    static final byte[] BODY = new byte[1_024];

    public static void main(String[] arguments) throws Exception {
        JmsConnectionFactory factory = new JmsConnectionFactory(arguments[0]);
        // This warms up the virtual machine.
        measure(factory, true);
        double[] ratios = new double[ROUNDS];
        for (int round = 0; round < ROUNDS; round++) {
            double alone = measure(factory, false);
            double beside = measure(factory, true);
            System.out.printf("%.0f messages/s alone, %.0f beside a selector%n", alone, beside);
            ratios[round] = beside / alone;
        }
        Arrays.sort(ratios);
        System.out.printf("the median ratio is %.2f%n", ratios[ROUNDS / 2]);
    }

    /** Returns the messages that the consumer without a selector gets in a second. */
    static double measure(JmsConnectionFactory factory, boolean hasSelector) throws Exception {
        try (Connection connection = factory.createConnection("guest", "guest");
                Connection searching = factory.createConnection("guest", "guest")) {
            Session session = connection.createSession();
            Queue queue = session.createQueue("bench-selector");
            fill(connection, queue);
            CountDownLatch left = new CountDownLatch(BACKLOG);
            long start = System.nanoTime();
            if (hasSelector) {
                searching.start();
                searching.createSession().createConsumer(queue, "JMSCorrelationID = 'absent'");
            }
            session.createConsumer(queue).setMessageListener(it -> left.countDown());
            connection.start();
            left.await();
            return BACKLOG / ((System.nanoTime() - start) / 1e9);
        }
    }

    static void fill(Connection connection, Queue queue) throws JMSException {
        try (Session session = connection.createSession(Session.SESSION_TRANSACTED)) {
            MessageProducer producer = session.createProducer(queue);
            for (int count = 1; count <= BACKLOG; count++) {
                BytesMessage message = session.createBytesMessage();
                message.writeBytes(BODY);
                message.setJMSCorrelationID("request-" + count);
                producer.send(message);
                if (count % 1_000 == 0) {
                    session.commit();
                }
            }
        }
    }
}
