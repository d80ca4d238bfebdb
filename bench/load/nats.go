package main

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const consumerName = "workers"

// stream is a JetStream stream in files, with one durable pull consumer. Like a topic, it keeps acknowledged messages.
type stream struct {
	name      string
	publisher jetstream.JetStream
}

func connectJetStream() jetstream.JetStream {
	return must(jetstream.New(must(nats.Connect(*servers))))
}

func newStream(ctx context.Context) queue {
	created := stream{uniqueName(), connectJetStream()}
	must(created.publisher.CreateStream(ctx, jetstream.StreamConfig{Name: created.name, Storage: jetstream.FileStorage}))
	return created
}

func (s stream) publish(_ context.Context, body []byte) func() {
	confirmation := must(s.publisher.PublishAsync(s.name, body))
	return func() {
		select {
		case <-confirmation.Ok():
		case err := <-confirmation.Err():
			check(err)
		}
	}
}

func (s stream) connectWorker(ctx context.Context) func(func()) {
	// The default of 1,000 pending acknowledgements would apply to all workers together.
	config := jetstream.ConsumerConfig{Durable: consumerName, MaxAckPending: *clients * *inFlight}
	consumer := must(connectJetStream().CreateOrUpdateConsumer(ctx, s.name, config))
	return func(onAcknowledged func()) {
		must(consumer.Consume(func(message jetstream.Msg) {
			check(message.Ack())
			onAcknowledged()
		}, jetstream.PullMaxMessages(*inFlight)))
	}
}

func (s stream) delete(ctx context.Context) {
	check(s.publisher.DeleteStream(ctx, s.name))
}
