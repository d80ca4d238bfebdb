package main

import (
	"context"
	"sync/atomic"
	"time"
)

// queue is the durable queue of one run, on NATS or RabbitMQ. `highwater bench` makes the same load for Highwater.
type queue interface {
	// publish sends a message, and returns a function that waits until the server has confirmed it.
	publish(ctx context.Context, body []byte) (wait func())
	// connectWorker opens a connection, and returns a function that starts to acknowledge each message on it.
	connectWorker(ctx context.Context) (start func(onAcknowledged func()))
	delete(ctx context.Context)
}

// firstMessage reports when a new queue has confirmed its first message.
func firstMessage(ctx context.Context, q queue) figures {
	q.publish(ctx, randomValue())()
	result := acknowledgedNow()
	q.delete(ctx)
	return result
}

// publishAndWork publishes -count messages, or fewer if the time of -for ends first. Then workers empty the queue.
func publishAndWork(ctx context.Context, q queue) figures {
	started := time.Now()
	published := publishAll(ctx, q, started.Add(*length))
	publishRate := float64(published) / time.Since(started).Seconds()

	workers := make([]func(func()), *clients)
	for number := range workers {
		workers[number] = q.connectWorker(ctx)
	}
	var acknowledged atomic.Int64
	done := make(chan struct{})
	started, cpuBefore := time.Now(), serverCPUSeconds()
	for _, start := range workers {
		start(func() {
			if acknowledged.Add(1) == published {
				close(done)
			}
		})
	}
	<-done
	result := throughput(published, time.Since(started), serverCPUSeconds()-cpuBefore)
	result["published_per_s"] = publishRate
	q.delete(ctx)
	return result
}

// publishAll keeps -in-flight messages unconfirmed, and returns the number of messages when all are confirmed.
func publishAll(ctx context.Context, q queue, until time.Time) (published int64) {
	body := randomValue()
	unconfirmed := make(chan func(), *inFlight)
	for ; published < int64(*count) && time.Now().Before(until); published++ {
		if len(unconfirmed) == *inFlight {
			(<-unconfirmed)()
		}
		unconfirmed <- q.publish(ctx, body)
	}
	close(unconfirmed)
	for wait := range unconfirmed {
		wait()
	}
	return published
}
