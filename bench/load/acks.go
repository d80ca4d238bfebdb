package main

import (
	"context"
	"time"
)

// acks sends and receives -rate messages per second, and measures the time until the ack of each is confirmed.
func acks(context.Context) figures {
	q, worker := newHTTPQueue(), connect()
	from := time.Now().Add(*warmUp)
	var confirmed latencies
	ticker := time.NewTicker(time.Second / time.Duration(*rate))
	defer ticker.Stop()
	for time.Since(from) < *length {
		q.send(worker)
		for _, lease := range q.receive(worker) {
			<-ticker.C
			began := time.Now()
			q.acknowledge(worker, []string{lease})
			if began.After(from) {
				confirmed.add(time.Since(began))
			}
		}
	}
	q.delete()
	return figures{"p50_ms": confirmed.milliseconds(0.5), "p99_ms": confirmed.milliseconds(0.99)}
}
