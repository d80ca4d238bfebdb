// The outcomes and extensions that a worker has reported, until a node has confirmed them.
import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf'
import {
  OutcomeSchema,
  type Settled,
  type SettledBatch,
  type Outcome as WireOutcome,
} from './generated/highwater/v1/queue_pb.js'

interface Report {
  outcome: WireOutcome
  onAnswer(answer: Settled): void
}

// A node ends a stream on which a request has more than 256 KiB.
const BATCH_BYTES_MAX = 254 << 10
const BATCH_OUTCOMES_MAX = 1_000
const FRAMING_BYTES = 8
const RETRY_MS = 200

export class Outbox {
  /** The number of reports without a final answer. */
  size = 0
  readonly #onReport: () => void
  readonly #sent = new Map<bigint, Report[]>()
  #unsent: Report[] = []
  #request = 0n

  constructor(onReport: () => void) {
    this.#onReport = onReport
  }

  add(outcome: MessageInitShape<typeof OutcomeSchema>, onAnswer: Report['onAnswer']): void {
    this.size++
    this.#queue({ outcome: create(OutcomeSchema, outcome), onAnswer })
  }

  /** Yields the batches that are to be sent now. */
  *batches(): Generator<{ request: bigint; outcomes: WireOutcome[] }> {
    while (this.#unsent.length > 0) {
      const reports = this.#unsent.splice(0, this.#countThatFits())
      this.#request++
      this.#sent.set(this.#request, reports)
      yield { request: this.#request, outcomes: reports.map(report => report.outcome) }
    }
  }

  answered(batch: SettledBatch): void {
    const reports = this.#sent.get(batch.request) ?? []
    this.#sent.delete(batch.request)
    for (const [index, report] of reports.entries()) {
      const answer = batch.results[index]
      if (!answer || answer.error?.retryable) {
        setTimeout(() => this.#queue(report), RETRY_MS)
      } else {
        this.size--
        report.onAnswer(answer)
      }
    }
  }

  /** Queues again what a stream left unanswered when it ended. */
  rewind(): void {
    this.#unsent = [...this.#sent.values(), this.#unsent].flat()
    this.#sent.clear()
  }

  #queue(report: Report): void {
    this.#unsent.push(report)
    this.#onReport()
  }

  #countThatFits(): number {
    let bytes = 0
    for (const [index, report] of this.#unsent.entries()) {
      bytes += toBinary(OutcomeSchema, report.outcome).length + FRAMING_BYTES
      if (bytes > BATCH_BYTES_MAX || index === BATCH_OUTCOMES_MAX) return index
    }
    return this.#unsent.length
  }
}
