package main

import (
	"fmt"
	"strings"
)

// httpQueue is a topic with one partition and its queue group, over Highwater's HTTP API.
type httpQueue struct{ topic, group, batch string }

func api(method, path string) string {
	return method + " /v1" + path + " HTTP/1.1\r\nContent-Type: application/json"
}

func newHTTPQueue() httpQueue {
	c, name := connect(), uniqueName()
	batch := `{"messages":[{"value":` + strings.Join(batchOfBodies(), `},{"value":`) + `}]}`
	q := httpQueue{topic: "/topics/" + name, group: "/queues/" + name + "/load", batch: batch}
	c.call(api("POST", "/topics"), fmt.Sprintf(`{"name":%q,"partitions":1}`, name))
	c.call(api("PUT", q.group), "{}")
	return q
}

func (q httpQueue) send(c *connection) {
	expect(c.call(api("POST", q.topic+"/batch"), q.batch), `"offset"`, batchSize)
}

func (q httpQueue) receive(c *connection) []string {
	request := fmt.Sprintf(`{"max":%d,"worker":"%p"}`, batchSize, c)
	return stringsOf(c.call(api("POST", q.group+"/receive"), request), "lease")
}

func (q httpQueue) acknowledge(c *connection, leases []string) {
	expect(c.call(api("POST", q.group+"/settle"), `{"ack":[`+strings.Join(leases, ",")+`]}`), `"done"`, len(leases))
}

func (q httpQueue) delete() {
	connect().call(api("DELETE", q.topic), "")
}
