package main

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"log"
	"strconv"
)

const (
	pipelineLength = 16
	// readCount is the COUNT of a consumer that reads several entries at once.
	readCount = 16
)

// streams measures XADD, alone and in pipelines, and then consumers that read and ack one entry at a time, or several.
// The phases with several entries get a tenth of the time, because they would fill the memory of Redis.
func streams() figures {
	key, result, control := uniqueName(), figures{}, connect()
	control.ask(command("XGROUP", "CREATE", key, "g", "0", "MKSTREAM"), 1)
	backlog := result.phase("add", *count, adder(key, 1))
	backlog += result.phaseFor(*length/10, "pipeline", *count, adder(key, pipelineLength))
	backlog -= result.phase("work", backlog/2, consumer(key, 1))
	result.phaseFor(*length/10, "batch", backlog, consumer(key, readCount))
	control.ask(command("DEL", key), 1)
	return result
}

// fillStream adds -count entries to the stream -topic, and has its group read and ack all of them.
func fillStream() figures {
	result := figures{}
	added := result.phase("pipeline", *count, adder(*keptName, pipelineLength))
	group := command("XGROUP", "CREATE", *keptName, "g", "0")
	if !*keep {
		connect().ask(group, 1)
	}
	result.phase("batch", added, consumer(*keptName, readCount))
	return result
}

func adder(key string, length int) func(*connection) int {
	commands := bytes.Repeat(command("XADD", key, "*", "job", hex.EncodeToString(randomValue())[:*size]), length)
	return func(c *connection) int {
		c.ask(commands, length)
		return length
	}
}

func consumer(key string, limit int) func(*connection) int {
	return func(c *connection) int {
		name := c.socket.LocalAddr().String()
		ids := c.ask(command("XREADGROUP", "GROUP", "g", name, "COUNT", strconv.Itoa(limit), "STREAMS", key, ">"), 1)
		if len(ids) > 0 {
			c.ask(command(append([]string{"XACK", key, "g"}, ids...)...), 1)
		}
		return len(ids)
	}
}

func command(words ...string) []byte {
	encoded := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		encoded = fmt.Appendf(encoded, "$%d\r\n%s\r\n", len(word), word)
	}
	return encoded
}

// ask sends commands, reads so many answers, and returns the ids of the entries in them.
func (c *connection) ask(commands []byte, answers int) (ids []string) {
	must(c.socket.Write(commands))
	for range answers {
		ids = c.readValue(0, ids)
	}
	return ids
}

// readValue reads a value of RESP2. An error ends the run, and so does an ack that has counted no entry.
func (c *connection) readValue(depth int, ids []string) []string {
	// The answer of a read lists streams, their entries, and the id and the fields of each.
	const depthOfIds = 4
	line := must(c.reader.ReadSlice('\n'))
	number, _ := strconv.Atoi(string(line[1 : len(line)-2]))
	switch {
	case line[0] == '-' || line[0] == ':' && number == 0:
		log.Fatalf("the server answers %q", line)
	case line[0] == '*':
		for range number {
			ids = c.readValue(depth+1, ids)
		}
	case line[0] == '$' && number >= 0:
		if depth == depthOfIds {
			ids = append(ids, string(must(c.reader.Peek(number))))
		}
		must(c.reader.Discard(number + 2))
	}
	return ids
}
