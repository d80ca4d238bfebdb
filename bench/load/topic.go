package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// retryPause is short, so that the time to the first record shows the server's delay and not the client's back-off.
const retryPause = 10 * time.Millisecond

// topic is the topic of one run, on any server that speaks Kafka's protocol.
type topic struct {
	name  string
	admin *kadm.Client
	// before is the number of records that the topic had before the load began.
	before int64
}

// newClient returns a client with franz-go's defaults (idempotent, acks=all), but without compression.
// A fetch waits as long as one of Kafka's Java client, so that none is left when the next run begins.
func newClient(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(*servers, ",")...),
		kgo.MetadataMinAge(retryPause),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	return must(kgo.NewClient(append(common, options...)...))
}

// newTopic creates a topic, and returns when each partition has acknowledged one record.
func newTopic(ctx context.Context) topic {
	created := topic{name: uniqueName(), admin: kadm.NewClient(newClient())}
	if *keep {
		created.name = fmt.Sprintf("%s-%d-%x", *keptName, *partitions, *setting)
	}
	settings := map[string]*string{}
	if name, value, found := strings.Cut(*setting, "="); found {
		settings[name] = &value
	}
	created.admin.SetTimeoutMillis(60_000)
	for {
		_, err := created.admin.CreateTopic(ctx, int32(*partitions), int16(*replicas), settings, created.name)
		if *keep && errors.Is(err, kerr.TopicAlreadyExists) {
			break
		}
		// A cluster that has just started may not know all of its nodes yet.
		if !errors.Is(err, kerr.InvalidReplicationFactor) && !kerr.IsRetriable(err) {
			check(err)
			break
		}
		time.Sleep(retryPause)
	}
	producer := newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	defer producer.Close()
	records := make([]*kgo.Record, *partitions)
	for partition := range records {
		records[partition] = &kgo.Record{Topic: created.name, Partition: int32(partition), Value: make([]byte, *size)}
	}
	check(producer.ProduceSync(ctx, records...).FirstErr())
	for _, record := range records {
		created.before += record.Offset + 1
	}
	return created
}

// finish fails unless the topic has grown by exactly the records that were sent. Without -keep, it deletes the topic.
func (t topic) finish(ctx context.Context, sent int64) {
	ends := must(t.admin.ListEndOffsets(ctx, t.name))
	check(ends.Error())
	stored := -t.before
	ends.Each(func(end kadm.ListedOffset) { stored += end.Offset })
	if stored != sent {
		log.Fatalf("%d records were acknowledged, but the topic has grown by %d", sent, stored)
	}
	if !*keep {
		must(t.admin.DeleteTopic(ctx, t.name))
	}
}

// firstRecord reports when a new topic has acknowledged its first record.
func firstRecord(ctx context.Context) figures {
	created := newTopic(ctx)
	result := acknowledgedNow()
	if !*keep {
		must(created.admin.DeleteTopic(ctx, created.name))
	}
	return result
}
