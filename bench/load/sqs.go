package main

import (
	"fmt"
	"strings"
	"time"
)

// sqsQueue is a standard queue, over the JSON protocol of SQS.
type sqsQueue struct{ url, batch string }

// action returns the head of a request. Its signature has the usual form, and servers without users do not verify it.
func action(name string) string {
	return "POST / HTTP/1.1\r\nContent-Type: application/x-amz-json-1.0\r\nX-Amz-Date: 20260101T000000Z\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/sqs/aws4_request, " +
		"SignedHeaders=content-type;host;x-amz-date;x-amz-target, " +
		"Signature=0000000000000000000000000000000000000000000000000000000000000000\r\nX-Amz-Target: AmazonSQS." + name
}

func newSQSQueue() sqsQueue {
	created := connect().call(action("CreateQueue"), fmt.Sprintf(`{"QueueName":%q}`, uniqueName()))
	q := sqsQueue{url: stringsOf(created, "QueueUrl")[0]}
	q.batch = q.entries("MessageBody", batchOfBodies())
	return q
}

func (q sqsQueue) entries(field string, values []string) string {
	entries := make([]string, len(values))
	for id, value := range values {
		entries[id] = fmt.Sprintf(`{"Id":"%d","%s":%s}`, id, field, value)
	}
	return fmt.Sprintf(`{"QueueUrl":%s,"Entries":[%s]}`, q.url, strings.Join(entries, ","))
}

func (q sqsQueue) send(c *connection) {
	expect(c.call(action("SendMessageBatch"), q.batch), `"MessageId"`, batchSize)
}

func (q sqsQueue) receive(c *connection) []string {
	request := fmt.Sprintf(`{"QueueUrl":%s,"MaxNumberOfMessages":%d}`, q.url, batchSize)
	return stringsOf(c.call(action("ReceiveMessage"), request), "ReceiptHandle")
}

func (q sqsQueue) acknowledge(c *connection, handles []string) {
	answer := c.call(action("DeleteMessageBatch"), q.entries("ReceiptHandle", handles))
	expect(answer, `"Id"`, len(handles))
	expect(answer, `"Code"`, 0)
}

func (q sqsQueue) delete() {
	connect().call(action("DeleteQueue"), fmt.Sprintf(`{"QueueUrl":%s}`, q.url))
}

// longPolls reports the server's memory while -clients polls wait. Then each has to get a message, which shows that it
// did wait.
func longPolls() figures {
	q := newSQSQueue()
	before := peakAnonymousMiB(time.Now().Add(100 * time.Millisecond))
	polls := make([]*connection, *clients)
	for number := range polls {
		polls[number] = connect()
		// Waiting for an answer keeps the connections from overflowing the server's backlog.
		q.receive(polls[number])
		polls[number].write(action("ReceiveMessage"), fmt.Sprintf(`{"QueueUrl":%s,"WaitTimeSeconds":20}`, q.url))
	}
	waiting := peakAnonymousMiB(time.Now().Add(*length))
	sender, started := connect(), time.Now()
	for sent := 0; sent < len(polls); sent += batchSize {
		q.send(sender)
	}
	for _, poll := range polls {
		expect(poll.read(), `"ReceiptHandle"`, 1)
	}
	const megabytes = (1 << 20) / 1e6
	return figures{"before_mb": before * megabytes, "waiting_mb": waiting * megabytes, "served_s": time.Since(started).Seconds()}
}
