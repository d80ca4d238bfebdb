package main

import (
	"context"
	"log"

	amqp "github.com/rabbitmq/amqp091-go"
)

// quorumQueue is a queue of RabbitMQ that syncs each message before it confirms it, which a classic queue does not.
type quorumQueue struct {
	name      string
	publisher *amqp.Channel
}

func openChannel() *amqp.Channel {
	return must(must(amqp.Dial("amqp://" + *servers)).Channel())
}

func newQuorumQueue() queue {
	created := quorumQueue{uniqueName(), openChannel()}
	must(created.publisher.QueueDeclare(created.name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	check(created.publisher.Confirm(false))
	return created
}

func (q quorumQueue) publish(ctx context.Context, body []byte) func() {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	confirmation := must(q.publisher.PublishWithDeferredConfirmWithContext(ctx, "", q.name, false, false, message))
	return func() {
		if !confirmation.Wait() {
			log.Fatal("RabbitMQ refused a message")
		}
	}
}

func (q quorumQueue) connectWorker(context.Context) func(func()) {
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

func (q quorumQueue) delete(context.Context) {
	must(q.publisher.QueueDelete(q.name, false, false, false))
}
