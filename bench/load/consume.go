package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// consume writes -count records, and then reads them from the start again and again for a fixed time.
func consume(ctx context.Context) figures {
	created := newTopic(ctx)
	fill(ctx, created, keyedRecord)
	started, cpuBefore := time.Now(), serverCPUSeconds()
	var read int64
	for time.Since(started) < *length {
		read += readAll(ctx, created)
	}
	result := throughput(read, time.Since(started), serverCPUSeconds()-cpuBefore)
	created.finish(ctx, int64(*count))
	return result
}

// fillTopic only writes -count records.
func fillTopic(ctx context.Context) figures {
	created := newTopic(ctx)
	fill(ctx, created, keyedRecord)
	created.finish(ctx, int64(*count))
	return figures{}
}

func fill(ctx context.Context, to topic, newRecord func(int64, []byte) *kgo.Record) {
	producer := newProducer(to)
	defer producer.Close()
	value := randomValue()
	for n := range int64(*count) {
		producer.Produce(ctx, newRecord(n, value), func(_ *kgo.Record, err error) { check(err) })
	}
	check(producer.Flush(ctx))
}

// readAll reads the whole topic with a new consumer, and returns the number of its records.
func readAll(ctx context.Context, source topic) int64 {
	consumer := newClient(kgo.ConsumeTopics(source.name))
	// Closing waits for a fetch at the end of the topic, which is no part of reading it.
	defer func() { go consumer.Close() }()
	return pollAll(ctx, consumer, source)
}

func pollAll(ctx context.Context, consumer *kgo.Client, source topic) (read int64) {
	for read < source.before+int64(*count) {
		fetches := consumer.PollFetches(ctx)
		// A member joins again by itself, which it has to while Kafka creates the topic for its first group.
		if _, isRetried := errors.AsType[*kgo.ErrGroupSession](fetches.Err()); !isRetried {
			check(fetches.Err())
		}
		read += int64(fetches.NumRecords())
	}
	return read
}
