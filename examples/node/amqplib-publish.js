// The service, with amqplib: these keys are stale.
import amqp from 'amqplib'

const connection = await amqp.connect(process.env.AMQP_URL ?? 'amqp://127.0.0.1:5672')
const channel = await connection.createConfirmChannel()
await channel.assertQueue('stale-products')
for (const key of ['oops', 'product-17', 'product-18']) {
  channel.sendToQueue('stale-products', Buffer.from(key), { persistent: true })
}
await channel.waitForConfirms() // they are on disk
await connection.close()
