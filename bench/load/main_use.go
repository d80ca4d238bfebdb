package main

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// mainUse writes -count records without keys, reads them in a consumer group, and replays them without a group.
// It does what `highwater bench produce` and `highwater bench consume` do with the Rust client.
func mainUse(ctx context.Context) figures {
	created := newTopic(ctx)
	result := figures{}
	record := func(step string, began time.Time, cpuBefore float64) {
		for name, value := range throughput(int64(*count), time.Since(began), serverCPUSeconds()-cpuBefore) {
			result[step+"."+name] = value
		}
	}

	began, cpuBefore := time.Now(), serverCPUSeconds()
	fill(ctx, created, func(_ int64, value []byte) *kgo.Record { return kgo.SliceRecord(value) })
	record("produce", began, cpuBefore)

	began, cpuBefore = readInGroup(ctx, created)
	record("consume", began, cpuBefore)

	began, cpuBefore = time.Now(), serverCPUSeconds()
	readAll(ctx, created)
	record("replay", began, cpuBefore)

	created.finish(ctx, int64(*count))
	return result
}

// readInGroup reads and commits the whole topic. It returns the time and the servers' CPU time at which it got its
// partitions, because Kafka delays the first rebalance of a group on purpose.
func readInGroup(ctx context.Context, source topic) (began time.Time, cpuBefore float64) {
	var first sync.Once
	onAssigned := func(context.Context, *kgo.Client, map[string][]int32) {
		first.Do(func() { began, cpuBefore = time.Now(), serverCPUSeconds() })
	}
	consumer := newClient(kgo.ConsumeTopics(source.name), kgo.ConsumerGroup(uniqueName()), kgo.OnPartitionsAssigned(onAssigned))
	defer func() { go consumer.Close() }()
	pollAll(ctx, consumer, source)
	check(consumer.CommitUncommittedOffsets(ctx))
	return began, cpuBefore
}
