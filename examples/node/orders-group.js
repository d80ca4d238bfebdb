// A member of a consumer group: it sees each customer's orders in sequence.
import { Client } from 'highwater'

const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

const client = new Client()
for await (const record of client.consume('orders', 'analytics', { signal: stop.signal })) {
  console.log(`${record.key} ordered ${record.json().item}`)
}
await client.close()
