package main

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"net"
	"net/http"
)

// connection makes HTTP requests one after the other. Go's own client would take more CPU time than the server.
type connection struct {
	socket  net.Conn
	reader  *bufio.Reader
	request []byte
	answer  bytes.Buffer
}

func connect() *connection {
	socket := must(net.Dial("tcp", *servers))
	return &connection{socket: socket, reader: bufio.NewReaderSize(socket, 16<<10)}
}

// write sends a request. The head is its first line and its own headers.
func (c *connection) write(head, body string) {
	c.request = fmt.Appendf(c.request[:0], "%s\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", head, *servers, len(body), body)
	must(c.socket.Write(c.request))
}

// read returns the body of a successful answer, which is valid until the next one is read.
func (c *connection) read() []byte {
	response := must(http.ReadResponse(c.reader, nil))
	c.answer.Reset()
	must(c.answer.ReadFrom(response.Body))
	if response.StatusCode > http.StatusNoContent {
		log.Fatalf("%s: %s", response.Status, &c.answer)
	}
	return c.answer.Bytes()
}

func (c *connection) call(head, body string) []byte {
	c.write(head, body)
	return c.read()
}

// stringsOf returns the values of a field in compact JSON, with their quotes. They must not contain a quote.
func stringsOf(answer []byte, field string) (values []string) {
	for _, rest := range bytes.Split(answer, []byte(`"`+field+`":`))[1:] {
		values = append(values, string(rest[:bytes.IndexByte(rest[1:], '"')+2]))
	}
	return values
}

// expect ends the run unless an answer has a text exactly this often.
func expect(answer []byte, text string, times int) {
	if bytes.Count(answer, []byte(text)) != times {
		log.Fatalf("expected %s %d times: %s", text, times, answer)
	}
}
