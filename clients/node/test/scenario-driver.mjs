// The driver of this client for tests/client_scenarios, whose README.md has the protocol.
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'highwater'

const timeoutMs = 120_000
const client = new Client()

const commands = {
  async publish(topic) {
    for await (const value of createInterface({ input: process.stdin })) {
      await client.publish(topic, value)
      console.log('published', value)
    }
  },

  async read(topic, offset) {
    for await (const record of client.replay(topic, { from: Number(offset), follow: true })) {
      console.log('record', record.text())
    }
  },

  async consume(topic, group) {
    for await (const record of client.consume(topic, group)) console.log('record', record.text())
  },

  async work(topic, group, gate) {
    await client.worker(topic, group).run(async message => {
      console.log('started', message.text())
      while (!message.signal.aborted && !existsSync(gate)) await sleep(20)
      console.log(message.signal.aborted ? 'cancelled' : 'finished', message.text())
      return message.text().toUpperCase()
    })
  },

  async submit(topic, group, value) {
    const job = await client.submit(topic, group, value)
    console.log('submitted', value)
    const result = await job.result({ timeoutMs })
    console.log('result', result.text())
  },

  async request(topic, group, value) {
    const reply = await client.request(topic, group, value, { timeoutMs })
    console.log('result', reply.text())
  },
}

const [command, ...args] = process.argv.slice(2)
try {
  await commands[command](...args)
  await client.close()
} catch (error) {
  console.error(error.message)
  process.exit(1)
}
