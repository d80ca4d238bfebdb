// Command load puts one load on one server, and prints its figures as a line of JSON:
//
//	load -protocol kafka|nats|amqp|sqs|http|redis -servers ADDRESSES [OPTIONS] first|produce|consume|main-use|queue|batches|acks|polls|declare|pass|delay|probe|streams|fill
//
// Any error ends it with a status other than 0, so that a run with errors never counts as a result.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"time"
)

var (
	protocol   = flag.String("protocol", "kafka", "kafka, nats, amqp, sqs, http or redis")
	servers    = flag.String("servers", "", "addresses of the servers, separated by commas")
	pids       = flag.String("pids", "", "process ids of the servers, separated by commas, to report their CPU time")
	partitions = flag.Int("partitions", 1, "partitions of the topic")
	replicas   = flag.Int("replicas", 1, "replicas of each partition")
	keep       = flag.Bool("keep", false, "keep the topic, and use the one that a run with the same partitions and setting has kept")
	keptName   = flag.String("topic", "kept", "with -keep, the beginning of the topic's name")
	setting    = flag.String("setting", "", "one setting of the topic, as NAME=VALUE")
	clients    = flag.Int("clients", 1, "producers or workers, each with its own connections")
	inFlight   = flag.Int("in-flight", 20000, "unacknowledged records for each client")
	rate       = flag.Int("rate", 0, "records per second of all producers together, which a consumer then reads; 0 is unlimited")
	unread     = flag.Bool("unread", false, "with -rate, start no consumer")
	readFrom   = flag.String("read-from", "", "with -rate, the address of a mirror of the topic, from which the consumer reads")
	codec      = flag.String("codec", "none", "compression of batches: none, lz4 or zstd")
	diskOf     = flag.String("disk-of", "", "a directory of the server, to report the bytes that are written to its disk")
	size       = flag.Int("size", 1024, "bytes of each value")
	count      = flag.Int("count", 300000, "records that consume, main-use and queue write before they read")
	linger     = flag.Duration("linger", time.Millisecond, "time that a producer waits for a batch to fill")
	length     = flag.Duration("for", 8*time.Second, "time that is measured")
	stay       = flag.Bool("stay", false, "keep the connections after the load, until standard input ends")
	warmUp     = flag.Duration("warm-up", time.Second, "time under load before the measurement")
)

// figures are the results of a load, by name.
type figures map[string]float64

var loads = map[string]func(context.Context) figures{
	"kafka first":    firstRecord,
	"kafka produce":  produce,
	"kafka consume":  consume,
	"kafka fill":     fillTopic,
	"kafka main-use": mainUse,
	"nats first":     func(ctx context.Context) figures { return firstMessage(ctx, newStream(ctx)) },
	"nats queue":     func(ctx context.Context) figures { return publishAndWork(ctx, newStream(ctx)) },
	"amqp first":     func(ctx context.Context) figures { return firstMessage(ctx, newQuorumQueue()) },
	"amqp queue":     func(ctx context.Context) figures { return publishAndWork(ctx, newQuorumQueue()) },
	"amqp declare":   declareQueues,
	"amqp pass":      passMessages,
	"amqp delay":     delayMessages,
	"amqp probe":     probe,
	"sqs batches":    func(context.Context) figures { return batches(newSQSQueue()) },
	"sqs polls":      func(context.Context) figures { return longPolls() },
	"http acks":      acks,
	"http batches":   func(context.Context) figures { return batches(newHTTPQueue()) },
	"redis streams":  func(context.Context) figures { return streams() },
	"redis fill":     func(context.Context) figures { return fillStream() },
}

func main() {
	log.SetFlags(log.Lshortfile)
	flag.Parse()
	load, found := loads[*protocol+" "+flag.Arg(0)]
	if !found || flag.NArg() != 1 {
		log.Fatalf("the protocol %s has no load %q", *protocol, flag.Args())
	}
	check(json.NewEncoder(os.Stdout).Encode(load(context.Background())))
	if *stay {
		must(io.Copy(io.Discard, os.Stdin))
	}
}

// uniqueName returns a name for a topic or queue that no earlier run has used.
func uniqueName() string {
	return fmt.Sprint("load-", time.Now().UnixNano())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
