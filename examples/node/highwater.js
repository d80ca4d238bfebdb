// Sends a request to Highwater's HTTP API. An error has the status and the server's explanation.
const api = `${process.env.HIGHWATER_URL ?? 'http://127.0.0.1:7480'}/v1`

export async function post (path, body) {
  const response = await fetch(api + path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(30_000)
  })
  const answer = await response.json()
  if (!response.ok) throw Object.assign(new Error(answer.detail), { status: response.status })
  return answer
}
