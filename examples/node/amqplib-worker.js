// The worker, with amqplib: it deletes stale keys from a cache.
import amqp from 'amqplib'

const cache = new Map([['product-17', '<h1>Chair</h1>'], ['product-18', '<h1>Table</h1>']]) // yours may be Redis
let channel

function handle (message) {
  if (!message) throw new Error('the queue stale-products was deleted')
  const key = message.content.toString()
  if (!key.startsWith('product-')) return channel.reject(message, false) // a dead letter
  cache.delete(key)
  channel.ack(message) // done
  console.log('deleted', key)
}

// Runs for each new connection. Without the option `recovery`, the process would end silently when its node stops.
async function setup (model) {
  channel = await model.createChannel()
  await channel.assertQueue('stale-products')
  await channel.prefetch(10)
  await channel.consume('stale-products', handle)
}

const url = process.env.AMQP_URL ?? 'amqp://127.0.0.1:5672'
const connection = await amqp.connect(url, { recovery: { setup, maxDelay: 5_000, waitForConnect: false } })
for (const event of ['error', 'disconnect', 'connect-failed']) {
  connection.on(event, error => console.error(`${error.message}; trying again`))
}

async function stop () {
  await channel?.close().catch(() => {}) // sends the last acks, unless the connection is lost
  await connection.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
