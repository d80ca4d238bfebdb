// Prints the offsets that franz-go, sarama or kafka-go reads; tests/mirror_clients/readers.py has the arguments.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

type job struct {
	Name      string
	Committed bool
	Bytes     int32
	Starts    map[string]int64
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func withFranz(server string, work job) {
	starts := map[string]map[int32]kgo.Offset{}
	for topic, start := range work.Starts {
		starts[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().At(start)}
	}
	isolation := kgo.ReadUncommitted()
	if work.Committed {
		isolation = kgo.ReadCommitted()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(server), kgo.ClientID(work.Name), kgo.ConsumePartitions(starts),
		kgo.FetchIsolationLevel(isolation), kgo.FetchMaxPartitionBytes(work.Bytes), kgo.FetchMaxWait(time.Second))
	check(err)
	for {
		fetches := client.PollFetches(context.Background())
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(work.Name, record.Topic, record.Offset) })
	}
}

func withSarama(server string, work job, version sarama.KafkaVersion) {
	config := sarama.NewConfig()
	config.ClientID = work.Name
	config.Version = version
	config.Consumer.Fetch.Default = work.Bytes
	config.Consumer.MaxWaitTime = time.Second
	config.Consumer.Return.Errors = true
	if work.Committed {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer, err := sarama.NewConsumer([]string{server}, config)
	check(err)
	for topic, start := range work.Starts {
		go func() {
			partition, err := consumer.ConsumePartition(topic, 0, start)
			check(err)
			go func() { log.Fatal(<-partition.Errors()) }()
			for message := range partition.Messages() {
				fmt.Println(work.Name, topic, message.Offset)
			}
		}()
	}
}

func withKafkaGo(server string, work job) {
	for topic, start := range work.Starts {
		config := kafka.ReaderConfig{Brokers: []string{server}, Topic: topic, MaxBytes: int(work.Bytes)}
		config.Dialer = &kafka.Dialer{ClientID: work.Name}
		if work.Committed {
			config.IsolationLevel = kafka.ReadCommitted
		}
		reader := kafka.NewReader(config)
		check(reader.SetOffset(start))
		go func() {
			for {
				message, err := reader.ReadMessage(context.Background())
				check(err)
				fmt.Println(work.Name, topic, message.Offset)
			}
		}()
	}
}

func main() {
	server := os.Args[2]
	var jobs []job
	check(json.Unmarshal([]byte(os.Args[3]), &jobs))
	for _, work := range jobs {
		switch os.Args[1] {
		case "franz-go":
			go withFranz(server, work)
		case "sarama":
			withSarama(server, work, sarama.DefaultVersion)
		case "sarama-2.1":
			withSarama(server, work, sarama.V2_1_0_0)
		case "kafka-go":
			withKafkaGo(server, work)
		default:
			log.Fatal("unknown client ", os.Args[1])
		}
	}
	select {}
}
