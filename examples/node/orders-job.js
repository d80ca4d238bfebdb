// A job and a request: both get the value that the worker's handler returns.
import { Client } from 'highwater'

const client = new Client()

const job = await client.submit('orders', 'billing', { item: 'milk' })
const result = await job.result({ timeoutMs: 60_000 })
console.log(result.json().invoice)

const reply = await client.request('orders', 'billing', { item: 'sugar' }, { timeoutMs: 20_000 })
console.log(reply.json().invoice)

await client.close()
