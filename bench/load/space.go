package main

// The loads of bench/space. They use durable classic queues with the name of -topic, and leave them on the server.

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	pin         = flag.String("pin", "", "pass: what keeps a first message unfinished: unacked, delayed or failing")
	kafkaServer = flag.String("kafka", "", "delay: the address for Kafka's protocol, which writes millions of messages faster")
	ackedEvery  = flag.Int("acked-every", 0, "delay: scatter the delays, and ack one message after this many delayed ones")
)

const (
	week    = 7 * 24 * time.Hour
	pinBody = "unfinished"
)

func confirmingQueue() amqpQueue {
	q := amqpQueue{*keptName, openChannel()}
	check(q.publisher.Confirm(false))
	return q
}

func (q amqpQueue) declareClassic() amqpQueue {
	must(q.publisher.QueueDeclare(q.name, true, false, false, false, amqp.Table{"x-queue-type": "classic"}))
	return q
}

func (q amqpQueue) deliveries() <-chan amqp.Delivery {
	channel := openChannel()
	check(channel.Qos(*inFlight, 0, false))
	return must(channel.Consume(q.name, "", false, false, false, false, nil))
}

// declareQueues declares -count queues one after the other. Unless -size is 0, each gets one message.
func declareQueues(ctx context.Context) figures {
	q, started := confirmingQueue(), time.Now()
	for number := range *count {
		q.name = fmt.Sprint(*keptName, "-", number)
		if q.declareClassic(); *size > 0 {
			q.publish(ctx, randomValue())()
		}
	}
	return figures{"seconds": time.Since(started).Seconds()}
}

// passMessages publishes and acks -count messages behind that of -pin.
func passMessages(ctx context.Context) figures {
	q := confirmingQueue().declareClassic()
	switch *pin {
	case "":
	case "delayed":
		q.publishDelayed(ctx)
	case "unacked", "failing":
		q.publish(ctx, []byte(pinBody))()
	default:
		log.Fatalf("-pin cannot be %q", *pin)
	}
	done, acked := make(chan struct{}), 0
	go func() {
		for delivery := range q.deliveries() {
			if string(delivery.Body) != pinBody {
				check(delivery.Ack(false))
				if acked++; acked == *count {
					close(done)
				}
			} else if *pin == "failing" {
				time.AfterFunc(time.Second, func() { check(delivery.Nack(false, true)) })
			}
		}
		log.Fatal("the server has closed the consumer")
	}()
	late := time.AfterFunc(*length, func() { log.Fatalf("the messages were not acked within %s", *length) })
	publishAll(ctx, q, time.Now().Add(*length))
	<-done
	late.Stop()
	return figures{}
}

func (q amqpQueue) publishDelayed(ctx context.Context) {
	kind := amqp.Table{"x-delayed-type": "direct"}
	check(q.publisher.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, kind))
	check(q.publisher.QueueBind(q.name, q.name, "later", false, nil))
	message := amqp.Publishing{Body: []byte(pinBody), Headers: amqp.Table{"x-delay": week.Milliseconds()}}
	if !must(q.publisher.PublishWithDeferredConfirmWithContext(ctx, "later", q.name, false, false, message)).Wait() {
		log.Fatal("the server refused the delayed message")
	}
}

// delayMessages writes -count messages that are due in a week or two, and acks those between them. It reports no figures if
// the queue stops delivering for the time of -for.
func delayMessages(ctx context.Context) figures {
	q, written := confirmingQueue().declareClassic(), make(chan struct{})
	deliveries, left := q.deliveries(), 0
	if *ackedEvery > 0 {
		left = *count / *ackedEvery
	}
	go func() {
		writeDelayed(ctx, q.name)
		close(written)
	}()
	for ; left > 0; left-- {
		select {
		case delivery := <-deliveries:
			if len(delivery.Body) > 0 {
				log.Fatal("a delayed message has arrived early")
			}
			if left%100 == 1 {
				check(delivery.Ack(true))
			}
		case <-time.After(*length):
			return figures{}
		}
	}
	<-written
	return q.timeMessage(ctx, deliveries)
}

func writeDelayed(ctx context.Context, topic string) {
	client := must(kgo.NewClient(kgo.SeedBrokers(*kafkaServer), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10)))
	stored := func(_ *kgo.Record, err error) { check(err) }
	for number := 1; number <= *count; number++ {
		delay := week
		if *ackedEvery > 0 {
			delay += rand.N(week)
		}
		header := kgo.RecordHeader{Key: "delay", Value: fmt.Appendf(nil, "%ds", delay/time.Second)}
		client.Produce(ctx, &kgo.Record{Value: []byte("reminder"), Headers: []kgo.RecordHeader{header}}, stored)
		if *ackedEvery > 0 && number%*ackedEvery == 0 {
			client.Produce(ctx, &kgo.Record{Value: []byte{}}, stored)
		}
	}
	check(client.Flush(ctx))
}

// probe times a new message in a queue that exists.
func probe(ctx context.Context) figures {
	q := confirmingQueue()
	return q.timeMessage(ctx, q.deliveries())
}

// timeMessage reports the time from a publication to its delivery, or no figures after the time of -for.
func (q amqpQueue) timeMessage(ctx context.Context, deliveries <-chan amqp.Delivery) figures {
	body, started, late := uniqueName(), time.Now(), time.After(*length)
	q.publish(ctx, []byte(body))()
	for {
		select {
		case delivery := <-deliveries:
			check(delivery.Ack(false))
			if string(delivery.Body) == body {
				return figures{"seconds": time.Since(started).Seconds()}
			}
		case <-late:
			return figures{}
		}
	}
}
