package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// latencies collects durations from several goroutines.
type latencies struct {
	mutex sync.Mutex
	all   []time.Duration
}

func (l *latencies) add(latency time.Duration) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.all = append(l.all, latency)
}

func (l *latencies) milliseconds(quantile float64) float64 {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if len(l.all) == 0 {
		log.Fatal("no latency was measured")
	}
	slices.Sort(l.all)
	return l.all[int(quantile*float64(len(l.all)-1))].Seconds() * 1000
}

// serverCPUSeconds returns the user and system time that the processes of -pids have used so far.
func serverCPUSeconds() float64 {
	const ticksPerSecond = 100 // USER_HZ, the unit of /proc/PID/stat
	ticks := 0
	for pid := range serverPIDs() {
		_, afterName, _ := strings.Cut(string(must(os.ReadFile("/proc/"+pid+"/stat"))), ") ")
		fields := strings.Fields(afterName)
		ticks += must(strconv.Atoi(fields[11])) + must(strconv.Atoi(fields[12]))
	}
	return float64(ticks) / ticksPerSecond
}

// peakAnonymousMiB waits until a time, and returns the most memory without mapped files that the processes had meanwhile.
func peakAnonymousMiB(until time.Time) float64 {
	peak := 0
	for time.Now().Before(until) {
		kibibytes := 0
		for pid := range serverPIDs() {
			_, afterName, _ := strings.Cut(string(must(os.ReadFile("/proc/"+pid+"/status"))), "RssAnon:")
			kibibytes += must(strconv.Atoi(strings.Fields(afterName)[0]))
		}
		peak = max(peak, kibibytes)
		time.Sleep(min(100*time.Millisecond, time.Until(until)))
	}
	return float64(peak) / 1024
}

// diskBytesWritten returns the bytes that all programs have written to the device of -disk-of.
func diskBytesWritten() float64 {
	const sectorBytes = 512
	var status syscall.Stat_t
	if *diskOf == "" {
		return 0
	}
	check(syscall.Stat(*diskOf, &status))
	major, minor := status.Dev>>8&0xfff, status.Dev&0xff|status.Dev>>12&0xfff00
	counters, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", major, minor))
	if errors.Is(err, os.ErrNotExist) {
		log.Fatalf("%s is not on a block device, so the bytes that are written to it cannot be counted", *diskOf)
	}
	return sectorBytes * float64(must(strconv.Atoi(strings.Fields(string(must(counters, err)))[6])))
}

func serverPIDs() iter.Seq[string] {
	return strings.FieldsFuncSeq(*pids, func(r rune) bool { return r == ',' })
}

// throughput returns the figures of records that took this much time, and this much CPU time of the servers.
func throughput(records int64, elapsed time.Duration, cpuSeconds float64) figures {
	if records == 0 {
		log.Fatalf("no record was completed in %v", elapsed)
	}
	gibibytes := float64(records) * float64(*size) / (1 << 30)
	return figures{"records_per_s": float64(records) / elapsed.Seconds(), "server_cpu_s_per_gib": cpuSeconds / gibibytes}
}

// acknowledgedNow returns the time of day, from which the caller subtracts the time at which it started the server.
func acknowledgedNow() figures {
	return figures{"acknowledged_at": float64(time.Now().UnixMicro()) / 1e6}
}

func randomValue() []byte {
	value := make([]byte, *size)
	must(rand.Read(value))
	return value
}
