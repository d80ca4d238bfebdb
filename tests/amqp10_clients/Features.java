import jakarta.jms.Destination;
import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSProducer;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Message;
import jakarta.jms.Queue;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.stream.IntStream;

/** What programs do with JMS. The sender and the receiver use different nodes, so one of them is away from any queue. */
final class Features {
    private final JMSContext here = Nodes.connect(1);
    private final JMSContext there = Nodes.connect(2);
    private final JMSContext unused = Nodes.connect(1);
    private final long connectedAt = System.currentTimeMillis();

    public static void main(String[] arguments) throws Exception {
        Features features = new Features();
        features.aQueueIsMadeAtItsFirstUseAndServesPriorities();
        features.aDelayedMessageWaits();
        features.aSelectorFindsAReplyBehindABacklog();
        features.aBrowserTakesNothing();
        features.aDurableSubscriptionKeepsWhatItSelects();
        features.theMembersOfASharedSubscriptionShareItsMessages();
        features.aTemporaryQueueGetsReplies();
        features.aGroupStaysWithItsConsumer();
        features.aTransactionCountsAsAWhole();
        features.noMessageOvertakesThoseOfARollback();
        features.aMessageThatAlwaysFailsBecomesADeadLetter();
        features.aClientIdHasOneConnection();
        features.anExpiredMessageCanBeReadAsADeadLetter();
        features.aPolicyReplacesTheDefaultsAndAFullQueueFailsTheCommit();
        features.aReplyToARequesterThatHasLeftIsDropped();
        features.aBrowserGoesOnUnderANewLeader();
        features.aConnectionMayBeUsedLongAfterItsLogin();
        features.here.close();
        features.there.close();
    }

    private void send(Destination destination, String... texts) {
        for (String text : texts) {
            here.createProducer().send(destination, text);
        }
    }

    private List<String> drain(Queue queue) {
        try (JMSConsumer consumer = there.createConsumer(queue)) {
            return Nodes.drain(consumer);
        }
    }

    private void aQueueIsMadeAtItsFirstUseAndServesPriorities() {
        Queue queue = here.createQueue("priorities");
        send(queue, "first", "second");
        here.createProducer().setPriority(9).send(queue, "urgent");
        Nodes.expect(drain(queue), List.of("urgent", "first", "second"));
    }

    private void aDelayedMessageWaits() {
        Queue queue = here.createQueue("delays");
        here.createProducer().setDeliveryDelay(3_600_000).send(queue, "in an hour");
        long start = System.currentTimeMillis();
        here.createProducer().setDeliveryDelay(500).send(queue, "soon");
        try (JMSConsumer consumer = there.createConsumer(queue)) {
            Nodes.expect(consumer.receiveBody(String.class, Nodes.PATIENCE_MS), "soon");
            Nodes.expect(System.currentTimeMillis() - start >= 500, true);
            Nodes.expect(Nodes.drain(consumer), List.of());
        }
    }

    private void aSelectorFindsAReplyBehindABacklog() {
        Queue queue = here.createQueue("replies");
        try (JMSContext batch = Nodes.connect(1, JMSContext.SESSION_TRANSACTED)) {
            JMSProducer producer = batch.createProducer();
            for (int number = 0; number < 12_000; number++) {
                producer.setJMSCorrelationID("c" + number).send(queue, "reply " + number);
            }
            batch.commit();
        }
        try (JMSConsumer selective = there.createConsumer(queue, "JMSCorrelationID = 'c11999'");
                JMSConsumer other = here.createConsumer(queue)) {
            Nodes.expect(Nodes.drain(selective), List.of("reply 11999"));
            Nodes.expect(other.receiveBodyNoWait(String.class), "reply 0");
        }
    }

    private void aBrowserTakesNothing() throws JMSException {
        Queue queue = here.createQueue("browsed");
        send(queue, "a", "b");
        List<String> seen = new ArrayList<>();
        for (Enumeration<?> messages = there.createBrowser(queue).getEnumeration(); messages.hasMoreElements(); ) {
            seen.add(((Message) messages.nextElement()).getBody(String.class));
        }
        Nodes.expect(seen, List.of("a", "b"));
        Nodes.expect(drain(queue), seen);
    }

    private void aDurableSubscriptionKeepsWhatItSelects() {
        Topic topic = here.createTopic("prices");
        String options = "jms.prefetchPolicy.all=0&jms.clientID=shop";
        try (JMSContext shop = Nodes.connect(2, JMSContext.AUTO_ACKNOWLEDGE, options)) {
            shop.createDurableConsumer(topic, "high", "price > 10", false);
        }
        here.createProducer().setProperty("price", 5).send(topic, "low");
        here.createProducer().setProperty("price", 50).send(topic, "high");
        here.createProducer().setProperty("price", "50").send(topic, "no number");
        try (JMSContext shop = Nodes.connect(3, JMSContext.AUTO_ACKNOWLEDGE, options)) {
            try (JMSConsumer consumer = shop.createDurableConsumer(topic, "high", "price > 10", false)) {
                Nodes.expect(Nodes.drain(consumer), List.of("high"));
                try (JMSContext second = shop.createContext(JMSContext.AUTO_ACKNOWLEDGE)) {
                    second.createDurableConsumer(topic, "high", "price > 10", false);
                    throw new AssertionError("a subscription that is not shared has two consumers");
                } catch (JMSRuntimeException refusal) {
                    Nodes.expect(refusal.getClass().getSimpleName(), "JMSRuntimeException");
                }
            }
            shop.unsubscribe("high");
            here.createProducer().setProperty("price", 50).send(topic, "for nobody");
            Nodes.expect(Nodes.drain(shop.createDurableConsumer(topic, "high", "price > 10", false)), List.of());
        }
    }

    private void theMembersOfASharedSubscriptionShareItsMessages() {
        Topic topic = here.createTopic("events");
        try (JMSConsumer one = here.createSharedConsumer(topic, "workers");
                JMSConsumer other = there.createSharedConsumer(topic, "workers");
                JMSConsumer alone = there.createConsumer(topic)) {
            send(topic, "a", "b");
            Nodes.expect(one.receiveBodyNoWait(String.class), "a");
            Nodes.expect(Nodes.drain(other), List.of("b"));
            Nodes.expect(Nodes.drain(alone), List.of("a", "b"));
        }
    }

    private void aTemporaryQueueGetsReplies() throws JMSException {
        Queue requests = here.createQueue("requests");
        Queue replies = here.createTemporaryQueue();
        here.createProducer().setJMSReplyTo(replies).send(requests, "question");
        try (JMSConsumer server = there.createConsumer(requests);
                JMSConsumer client = here.createConsumer(replies)) {
            there.createProducer().send(server.receiveNoWait().getJMSReplyTo(), "answer");
            Nodes.expect(client.receiveBody(String.class, Nodes.PATIENCE_MS), "answer");
        }
    }

    private void aGroupStaysWithItsConsumer() {
        Queue queue = here.createQueue("groups");
        for (String text : List.of("a1", "a2", "b1", "b2")) {
            here.createProducer().setProperty("JMSXGroupID", text.substring(0, 1)).send(queue, text);
        }
        try (JMSConsumer one = here.createConsumer(queue);
                JMSConsumer other = there.createConsumer(queue)) {
            Nodes.expect(one.receiveBodyNoWait(String.class), "a1");
            Nodes.expect(Nodes.drain(other), List.of("b1", "b2"));
            Nodes.expect(Nodes.drain(one), List.of("a2"));
        }
    }

    private void aTransactionCountsAsAWhole() throws JMSException {
        Queue source = here.createQueue("source");
        Queue target = here.createQueue("target");
        send(source, "a", "b");
        try (JMSContext mover = Nodes.connect(3, JMSContext.SESSION_TRANSACTED)) {
            JMSConsumer consumer = mover.createConsumer(source);
            for (int delivery = 1; delivery <= 2; delivery++) {
                for (int count = 0; count < 2; count++) {
                    Message message = consumer.receive(Nodes.PATIENCE_MS);
                    Nodes.expect(message.getIntProperty("JMSXDeliveryCount"), delivery);
                    mover.createProducer().send(target, message.getBody(String.class));
                }
                Nodes.expect(drain(target), List.of());
                if (delivery == 1) {
                    mover.rollback();
                }
            }
            mover.commit();
        }
        Nodes.expect(drain(target), List.of("a", "b"));
        Nodes.expect(drain(source), List.of());
    }

    private void noMessageOvertakesThoseOfARollback() {
        Queue queue = here.createQueue("rolled-back");
        List<String> texts = IntStream.range(0, 40).mapToObj(Integer::toString).toList();
        send(queue, texts.toArray(String[]::new));
        try (JMSContext worker = Nodes.connect(2, JMSContext.SESSION_TRANSACTED, "jms.prefetchPolicy.all=1")) {
            JMSConsumer consumer = worker.createConsumer(queue);
            for (String text : texts) {
                Nodes.expect(consumer.receiveBody(String.class, Nodes.PATIENCE_MS), text);
                worker.rollback();
                Nodes.expect(consumer.receiveBody(String.class, Nodes.PATIENCE_MS), text);
                worker.commit();
            }
        }
    }

    private void aMessageThatAlwaysFailsBecomesADeadLetter() throws JMSException {
        Queue queue = here.createQueue("poisoned");
        send(queue, "poison");
        List<String> seen = new ArrayList<>();
        try (JMSContext worker = Nodes.connect(2, JMSContext.SESSION_TRANSACTED);
                JMSConsumer dead = here.createConsumer(here.createQueue("DLQ"))) {
            JMSConsumer consumer = worker.createConsumer(queue);
            for (int delivery = 0; delivery < 10; delivery++) {
                seen.add(consumer.receive(Nodes.PATIENCE_MS).getBody(String.class));
                worker.rollback();
            }
            Nodes.expect(seen, Collections.nCopies(10, "poison"));
            Nodes.expect(dead.receiveBody(String.class, Nodes.PATIENCE_MS), "poison");
        }
    }

    private void aClientIdHasOneConnection() {
        try (JMSContext first = Nodes.connect(1, JMSContext.AUTO_ACKNOWLEDGE, "jms.clientID=only")) {
            first.start();
            try (JMSContext second = Nodes.connect(2, JMSContext.AUTO_ACKNOWLEDGE, "jms.clientID=only")) {
                second.start();
                throw new AssertionError("a second connection has the client id");
            } catch (JMSRuntimeException refusal) {
                Nodes.expect(refusal.getClass().getSimpleName(), "InvalidClientIDRuntimeException");
            }
        }
    }

    private void anExpiredMessageCanBeReadAsADeadLetter() {
        here.createProducer().setTimeToLive(1).send(here.createQueue("expiring"), "late");
        try (JMSConsumer dead = there.createConsumer(there.createQueue("DLQ"))) {
            Nodes.expect(dead.receiveBody(String.class, Nodes.PATIENCE_MS), "late");
        }
    }

    private void aPolicyReplacesTheDefaultsAndAFullQueueFailsTheCommit() throws Exception {
        Nodes.command("policy set strict ^strict$ max-length=1 delivery-limit=11 dead-letter-exchange= dead-letter-routing-key=own");
        Queue queue = here.createQueue("strict");
        Queue other = here.createQueue("own");
        try (JMSContext worker = Nodes.connect(1, JMSContext.SESSION_TRANSACTED);
                JMSConsumer dead = here.createConsumer(other)) {
            send(queue, "fills it");
            worker.createProducer().send(other, "must not arrive").send(queue, "too much").send(queue, "far too much");
            try {
                worker.commit();
                throw new AssertionError("a full queue has taken a commit");
            } catch (JMSRuntimeException refusal) {
                Nodes.expect(refusal.getClass().getSimpleName(), "TransactionRolledBackRuntimeException");
            }
            JMSConsumer consumer = worker.createConsumer(queue);
            for (int delivery = 0; delivery < 12; delivery++) {
                Nodes.expect(consumer.receive(Nodes.PATIENCE_MS).getBody(String.class), "fills it");
                worker.rollback();
            }
            Nodes.expect(dead.receiveBody(String.class, Nodes.PATIENCE_MS), "fills it");
        }
    }

    private void aReplyToARequesterThatHasLeftIsDropped() throws JMSException {
        Queue requests = here.createQueue("abandoned");
        TemporaryQueue replies = here.createTemporaryQueue();
        here.createProducer().setJMSReplyTo(replies).send(requests, "question");
        replies.delete();
        try (JMSContext server = Nodes.connect(1, JMSContext.SESSION_TRANSACTED)) {
            server.createProducer().send(server.createConsumer(requests).receiveNoWait().getJMSReplyTo(), "answer");
            server.commit();
        }
        Nodes.expect(drain(requests), List.of());
    }

    private void aBrowserGoesOnUnderANewLeader() throws Exception {
        Queue queue = here.createQueue("moving");
        List<String> sent = IntStream.range(0, 30).mapToObj(String::valueOf).toList();
        send(queue, sent.toArray(String[]::new));
        List<String> seen = new ArrayList<>();
        for (Enumeration<?> messages = there.createBrowser(queue).getEnumeration(); messages.hasMoreElements(); ) {
            seen.add(((Message) messages.nextElement()).getBody(String.class));
            if (Nodes.count() > 1 && seen.size() <= 2) {
                Nodes.command("cluster transfer moving --partition 0 --to " + seen.size());
            }
        }
        Nodes.expect(seen, sent);
    }

    /** Qpid opens a connection at its first use, which comes after the 10 seconds that a client has for its login. */
    private void aConnectionMayBeUsedLongAfterItsLogin() throws InterruptedException {
        Thread.sleep(Math.max(0, connectedAt + 11_000 - System.currentTimeMillis()));
        Queue queue = here.createQueue("late");
        unused.createProducer().send(queue, "first use");
        unused.close();
        Nodes.expect(drain(queue), List.of("first use"));
    }
}
