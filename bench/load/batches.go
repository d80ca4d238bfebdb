package main

import (
	"encoding/hex"
	"log"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// batchSize is the largest batch of SQS.
const batchSize = 10

// batchQueue is the queue of one run, which takes one request for each step of a batch.
type batchQueue interface {
	send(c *connection)
	receive(c *connection) (handles []string)
	acknowledge(c *connection, handles []string)
	delete()
}

// batchOfBodies returns strings of JSON.
func batchOfBodies() (bodies []string) {
	for range batchSize {
		bodies = append(bodies, strconv.Quote(hex.EncodeToString(randomValue())[:*size]))
	}
	return bodies
}

// batches measures all steps in turn on a short queue, then sends a backlog of up to -count messages, and then works on it.
func batches(q batchQueue) figures {
	result := figures{}
	work := func(c *connection) int {
		handles := q.receive(c)
		if len(handles) > 0 {
			q.acknowledge(c, handles)
		}
		return len(handles)
	}
	result.phase("cycle", *count, func(c *connection) int { q.send(c); return work(c) })
	backlog := result.phase("send", *count, func(c *connection) int { q.send(c); return batchSize })
	result.phase("work", backlog, work)
	q.delete()
	return result
}

// phase repeats a step on -clients connections, until it has handled `limit` messages or the time of -for is over. It
// adds its figures, with CPU seconds for a million messages, and returns the number of messages.
func (f figures) phase(name string, limit int, step func(*connection) int) int {
	return f.phaseFor(*length, name, limit, step)
}

// phaseFor is a phase with a time of its own.
func (f figures) phaseFor(duration time.Duration, name string, limit int, step func(*connection) int) int {
	var done atomic.Int64
	var running sync.WaitGroup
	started, server, own := time.Now(), serverCPUSeconds(), ownCPUSeconds()
	for range *clients {
		running.Go(func() {
			c := connect()
			for done.Load() < int64(limit) && time.Since(started) < duration {
				done.Add(int64(step(c)))
			}
			check(c.socket.Close())
		})
	}
	running.Wait()
	messages := float64(done.Load())
	if messages == 0 {
		log.Fatalf("the phase %s handled no message", name)
	}
	f[name+"_per_s"] = messages / time.Since(started).Seconds()
	f[name+"_server_s"] = (serverCPUSeconds() - server) / messages * 1e6
	f[name+"_generator_s"] = (ownCPUSeconds() - own) / messages * 1e6
	return int(messages)
}

func ownCPUSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}
