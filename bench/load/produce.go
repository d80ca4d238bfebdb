package main

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// produce sends keyed records for a fixed time. With -rate, a consumer reads along and measures their latency.
func produce(ctx context.Context) figures {
	created := newTopic(ctx)
	began := time.Now()
	from, until := began.Add(*warmUp), began.Add(*warmUp+*length)
	var sent, acknowledged, read atomic.Int64
	var endToEnd latencies
	isRead := *rate > 0 && !*unread
	if isRead {
		reading, stopReading := context.WithCancel(ctx)
		defer stopReading()
		go readAlong(reading, created, from, &endToEnd, &read)
	}
	var producers sync.WaitGroup
	for number := range *clients {
		producers.Go(func() { sent.Add(sendUntil(ctx, created, number, began, until, &acknowledged)) })
	}

	time.Sleep(time.Until(from))
	started, before, cpuBefore := time.Now(), acknowledged.Load(), serverCPUSeconds()
	writtenBefore := diskBytesWritten()
	peak := peakAnonymousMiB(until)
	result := throughput(acknowledged.Load()-before, time.Since(started), serverCPUSeconds()-cpuBefore)
	result["anonymous_mib"] = peak
	if *diskOf != "" {
		result["disk_bytes_per_byte"] = (diskBytesWritten() - writtenBefore) / float64((acknowledged.Load()-before)*int64(*size))
	}

	producers.Wait()
	if isRead {
		for read.Load() < created.before+sent.Load() {
			time.Sleep(retryPause)
		}
		result["p50_ms"], result["p99_ms"] = endToEnd.milliseconds(0.5), endToEnd.milliseconds(0.99)
		result["max_ms"] = endToEnd.milliseconds(1)
	}
	created.finish(ctx, sent.Load())
	return result
}

// sendUntil runs one of the producers, and returns the number of its records when all are acknowledged.
func sendUntil(ctx context.Context, to topic, number int, began, until time.Time, acknowledged *atomic.Int64) (sent int64) {
	producer := newProducer(to)
	defer producer.Close()
	onAcknowledged := func(_ *kgo.Record, err error) {
		check(err)
		acknowledged.Add(1)
	}
	values := producedValues()
	for n := int64(number); ; n += int64(*clients) {
		due, value := time.Now(), values[n%int64(len(values))]
		if *rate > 0 {
			// A record is sent even if it is overdue, and its latency counts from here, so that a stall hides nothing.
			due = began.Add(time.Duration(n * int64(time.Second) / int64(*rate)))
			time.Sleep(time.Until(due))
			value = slices.Clone(value)
			binary.LittleEndian.PutUint64(value, uint64(due.UnixNano()))
		}
		if !due.Before(until) {
			break
		}
		producer.Produce(ctx, keyedRecord(n, value), onAcknowledged)
		sent++
	}
	check(producer.Flush(ctx))
	return sent
}

// readAlong counts all records, and measures the latency of those that were due after the warm-up.
func readAlong(ctx context.Context, source topic, from time.Time, endToEnd *latencies, read *atomic.Int64) {
	options := []kgo.Opt{kgo.ConsumeTopics(source.name)}
	if *readFrom != "" {
		options = append(options, kgo.SeedBrokers(*readFrom))
	}
	consumer := newClient(options...)
	defer consumer.Close()
	for ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			if due := time.Unix(0, int64(binary.LittleEndian.Uint64(record.Value))); due.After(from) {
				endToEnd.add(time.Since(due))
			}
			read.Add(1)
		})
	}
}

func newProducer(to topic) *kgo.Client {
	return newClient(kgo.DefaultProduceTopic(to.name), kgo.MaxBufferedRecords(*inFlight), kgo.ProducerLinger(*linger),
		kgo.ProducerBatchCompression(compression()))
}

// keyedRecord returns a record with a key of its own, whose hash spreads consecutive records over all partitions.
func keyedRecord(n int64, value []byte) *kgo.Record {
	return &kgo.Record{Key: binary.LittleEndian.AppendUint64(nil, uint64(n)), Value: value}
}
