// amqplib, which unlike pika's blocking connection has many publishes in flight. It publishes on the first node of
// AMQP_SERVERS and consumes on the last.
const assert = require('node:assert/strict')
const { randomUUID } = require('node:crypto')
const { once } = require('node:events')
const { test } = require('node:test')
const amqp = require('amqplib')

const servers = process.env.AMQP_SERVERS.split(',')
const numbers = count => Array.from({ length: count }, (_, number) => String(number))

function check (name, body) {
  test(name, { timeout: 60_000 }, async context => {
    const connections = await Promise.all([servers[0], servers.at(-1)].map(server => amqp.connect(`amqp://${server}`)))
    context.after(() => Promise.all(connections.map(connection => connection.close())))
    const [publisher, consumer] = await Promise.all(connections.map(connection => connection.createConfirmChannel()))
    await body({ publisher, consumer, name: `amqplib-${randomUUID()}`, connection: connections[0] })
  })
}

// Acks this many messages, and returns their bodies.
function take (channel, queue, count) {
  const bodies = []
  return new Promise((resolve, reject) => channel.consume(queue, message => {
    channel.ack(message)
    if (bodies.push(message.content.toString()) === count) resolve(bodies)
  }).catch(reject))
}

check('every kind of queue gets a burst in order', async ({ publisher, consumer, name }) => {
  await consumer.assertExchange(name, 'fanout')
  await consumer.prefetch(100)
  const kinds = { classic: {}, quorum: { arguments: { 'x-queue-type': 'quorum' } }, exclusive: { exclusive: true } }
  const received = []
  for (const [kind, options] of Object.entries(kinds)) {
    const { queue } = await consumer.assertQueue(`${name}-${kind}`, options)
    await consumer.bindQueue(queue, name, '')
    received.push(take(consumer, queue, 2000))
  }
  for (const number of numbers(2000)) publisher.publish(name, '', Buffer.from(number), { persistent: true })
  await publisher.waitForConfirms()
  for (const bodies of await Promise.all(received)) assert.deepEqual(bodies, numbers(2000))
})

check('each message of a burst has its own ack or nack', async ({ publisher, consumer, name }) => {
  await publisher.assertQueue(name, { maxLength: 30, overflow: 'reject-publish' })
  const send = number => new Promise(resolve => publisher.sendToQueue(name, Buffer.from(number), {}, resolve))
  const errors = await Promise.all(numbers(100).map(send))
  assert.deepEqual(numbers(100).filter(number => !errors[number]), numbers(30))
  assert.deepEqual(await take(consumer, name, 30), numbers(30))
})

check('closing a channel keeps what was published without confirms', async ({ consumer, name, connection }) => {
  const channel = await connection.createChannel()
  await channel.assertQueue(name)
  for (const number of numbers(200)) channel.sendToQueue(name, Buffer.from(number))
  await channel.close()
  assert.deepEqual(await take(consumer, name, 200), numbers(200))
})

check('a return comes before its confirm', async ({ publisher, name }) => {
  const returned = []
  publisher.on('return', message => returned.push(message.fields.replyText))
  publisher.sendToQueue(name, Buffer.from('nowhere'), { mandatory: true })
  await publisher.waitForConfirms()
  assert.deepEqual(returned, ['NO_ROUTE'])
})

check('a second ack closes only its channel', async ({ publisher, name, connection }) => {
  await publisher.assertQueue(name)
  publisher.sendToQueue(name, Buffer.from('once'))
  await publisher.waitForConfirms()
  const channel = await connection.createChannel()
  const message = await channel.get(name)
  channel.ack(message)
  channel.ack(message)
  const [error] = await once(channel, 'error')
  assert.match(error.message, /406.*PRECONDITION_FAILED - unknown delivery tag 1/)
  assert.equal(await publisher.get(name), false)
})
