// A replay: it reads one partition again, from an offset.
import { Client } from 'highwater'

const client = new Client()
for await (const record of client.replay('orders', { partition: 1, from: 1 })) {
  console.log(record.offset, record.text())
}
await client.close()
