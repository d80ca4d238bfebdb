// The worker, with amqplib: it deletes stale keys from a cache.
import amqp from 'amqplib'

const cache = new Map([['product-17', '<h1>Chair</h1>'], ['product-18', '<h1>Table</h1>']]) // yours may be Redis

const connection = await amqp.connect(process.env.AMQP_URL ?? 'amqp://127.0.0.1:5672')
const channel = await connection.createChannel()
process.once('SIGINT', () => channel.close().then(() => connection.close())) // sends the last acks first

await channel.assertQueue('stale-products')
await channel.prefetch(10)
await channel.consume('stale-products', message => {
  if (!message) return connection.close() // the queue was deleted
  const key = message.content.toString()
  if (!key.startsWith('product-')) return channel.reject(message, false) // a dead letter
  cache.delete(key)
  channel.ack(message) // done
  console.log('deleted', key)
})
