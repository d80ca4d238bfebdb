// The shop: it publishes its orders.
import { Client } from 'highwater'

const client = new Client() // HIGHWATER_SERVER, or else 127.0.0.1:7400
await client.createTopic('orders', { partitions: 3 })

for (const item of ['tea', 'coffee', 'cocoa']) {
  const { partition, offset } = await client.publish('orders', { item }, { key: 'anna' })
  console.log(`stored ${item} in partition ${partition} at offset ${offset}`)
}
await client.close()
