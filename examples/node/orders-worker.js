// A worker: it bills orders until SIGTERM or Ctrl-C.
import { Client } from 'highwater'

async function bill (message) {
  const order = message.json()
  if (!order.item) return message.reject('the order has no item')
  console.log('billed', order.item)
  return { invoice: `invoice for ${order.item}` }
}

const client = new Client()
await client.worker('orders', 'billing', { concurrency: 10 }).run(bill)
await client.close()
