// Prints the offsets that KafkaJS reads; tests/mirror_clients/readers.py has the arguments.
const { Kafka, logLevel } = require('kafkajs')

const read = async ({ name, committed, bytes, starts }) => {
  const kafka = new Kafka({ brokers: [process.argv[3]], clientId: name, logLevel: logLevel.NOTHING })
  const limits = { maxBytesPerPartition: bytes, maxWaitTimeInMs: 1000 }
  const consumer = kafka.consumer({ groupId: name, readUncommitted: !committed, ...limits })
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    console.error(payload.error)
    process.exit(1)
  })
  await consumer.subscribe({ topics: Object.keys(starts) })
  consumer.run({ eachMessage: async ({ topic, message }) => console.log(name, topic, message.offset) })
  for (const [topic, start] of Object.entries(starts)) consumer.seek({ topic, partition: 0, offset: `${start}` })
}

JSON.parse(process.argv[4]).forEach(read)
