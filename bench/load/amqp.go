package main

import (
	"context"
	"log"

	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpQueue is a queue with a channel that has confirms.
type amqpQueue struct {
	name      string
	publisher *amqp.Channel
}

func openChannel() *amqp.Channel {
	return must(must(amqp.Dial("amqp://" + *servers)).Channel())
}

// newQuorumQueue declares a queue that syncs each message before it confirms it, which a classic one of RabbitMQ does not.
func newQuorumQueue() queue {
	created := amqpQueue{uniqueName(), openChannel()}
	must(created.publisher.QueueDeclare(created.name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	check(created.publisher.Confirm(false))
	return created
}

func (q amqpQueue) publish(ctx context.Context, body []byte) func() {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	confirmation := must(q.publisher.PublishWithDeferredConfirmWithContext(ctx, "", q.name, false, false, message))
	return func() {
		if !confirmation.Wait() {
			log.Fatal("the server refused a message")
		}
	}
}

func (q amqpQueue) connectWorker(context.Context) func(func()) {
	channel := openChannel()
	check(channel.Qos(*inFlight, 0, false))
	return func(onAcknowledged func()) {
		deliveries := must(channel.Consume(q.name, "", false, false, false, false, nil))
		go func() {
			for delivery := range deliveries {
				check(delivery.Ack(false))
				onAcknowledged()
			}
		}()
	}
}

func (q amqpQueue) delete(context.Context) {
	must(q.publisher.QueueDelete(q.name, false, false, false))
}
