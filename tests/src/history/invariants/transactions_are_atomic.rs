//! Readers get all values of a committed transaction, each at one offset, and none of an aborted or rejected one. Of a
//! transaction with an unknown outcome they get all or none. The results of a queue's message are published exactly
//! once.

use super::*;

#[derive(Default)]
pub(super) struct TransactionsAreAtomic {
    /// The transactions, by the position of their request.
    transactions: BTreeMap<usize, Transaction>,
    values: BTreeMap<Value, Sent>,
    /// For each message with results, the transaction whose values were read.
    inputs: BTreeMap<(Queue, u64), Option<usize>>,
}

struct Transaction {
    values: Vec<(Partition, Value)>,
    input: Option<(Queue, u64)>,
    /// The positions at which it was committed, aborted or rejected, and first read.
    committed: Option<usize>,
    failed: Option<usize>,
    read: Option<usize>,
}

struct Sent {
    transaction: usize,
    partition: Partition,
    /// The offset, and the position that shows it.
    offset: Option<(u64, usize)>,
    readers: BTreeSet<u32>,
}

/// A contradiction, with the earlier position.
type Wrong = (Option<usize>, String);

impl Invariant for TransactionsAreAtomic {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Asked(Call::Transact { values, input }) => self.begin(values, *input, now.at),
            Step::Done(Call::Transact { .. }, _) => {
                self.transactions.entry(now.since).and_modify(|transaction| transaction.committed = Some(now.at));
            }
            Step::Failed(Call::Transact { .. }) => {
                let Some(transaction) = self.transactions.get_mut(&now.since) else { return };
                transaction.failed = Some(now.at);
                if let Some(read) = transaction.read {
                    found.add([now.since, read], "a transaction was read, and then aborted or rejected".to_owned());
                }
            }
            Step::Seen(Kind::PolledCommitted { reader, partition, offset, record }) => {
                if let Err((place, text)) = self.read(*reader, *partition, *offset, record, now.at) {
                    found.add(place, format!("{partition}: reader {reader} got at offset {offset} {text}"));
                }
            }
            Step::Seen(Kind::ReadAllCommitted { reader, topic }) => self.judge_reader(*reader, *topic, found),
            Step::Seen(Kind::Concluded) => {
                for ((queue, offset), _) in self.inputs.iter().filter(|(_, published)| published.is_none()) {
                    found.add([], format!("{queue}: the results of message {offset} were never published"));
                }
            }
            _ => {}
        }
    }
}

impl TransactionsAreAtomic {
    fn begin(&mut self, values: &[(Partition, Value)], input: Option<(Queue, u64)>, at: usize) {
        for (partition, value) in values {
            let sent = Sent { transaction: at, partition: *partition, offset: None, readers: BTreeSet::new() };
            self.values.insert(*value, sent);
        }
        if let Some(input) = input {
            self.inputs.entry(input).or_default();
        }
        let transaction = Transaction { values: values.to_vec(), input, committed: None, failed: None, read: None };
        self.transactions.insert(at, transaction);
    }

    fn read(&mut self, reader: u32, partition: Partition, offset: u64, seen: &Seen, at: usize) -> Result<(), Wrong> {
        let value = match seen {
            Seen::Value(value) => value,
            Seen::Damaged(what) => return Err((None, what.clone())),
        };
        let sent = self.values.get_mut(value).filter(|sent| sent.partition == partition);
        let sent = sent.ok_or_else(|| (None, format!("{value}, which was never sent there")))?;
        sent.readers.insert(reader);
        let (first, place) = *sent.offset.get_or_insert((offset, at));
        if first != offset {
            return Err((Some(place), format!("{value}, which is also at offset {first}")));
        }
        let Some(transaction) = self.transactions.get_mut(&sent.transaction) else { return Ok(()) };
        // The rest is about the transaction, and is reported for its first record.
        if *transaction.read.get_or_insert(at) != at {
            return Ok(());
        }
        let other = transaction.input.and_then(|input| self.inputs.insert(input, Some(sent.transaction))).flatten();
        match (transaction.failed, other) {
            (Some(failed), _) => Err((Some(failed), format!("{value}, whose transaction was aborted or rejected"))),
            (None, Some(other)) => Err((Some(other), format!("{value}, a second result of the same message"))),
            (None, None) => Ok(()),
        }
    }

    /// Checks that a reader has every value of the transactions that were confirmed, or of which anybody read a part.
    fn judge_reader(&self, reader: u32, topic: u32, found: &mut Found<'_>) {
        let has_read = |value: &Value| self.values.get(value).is_some_and(|sent| sent.readers.contains(&reader));
        for (since, transaction) in self.transactions.iter().filter(|(_, it)| it.failed.is_none()) {
            let Some(proof) = transaction.committed.or(transaction.read) else { continue };
            let mut values = transaction.values.iter().filter(|(partition, _)| partition.topic == topic);
            if let Some((partition, value)) = values.find(|(_, value)| !has_read(value)) {
                let text = format!("{partition}: reader {reader} did not get {value} of a committed transaction");
                found.add([*since, proof], text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[&str] = &["transactions_are_atomic"];
    const OTHER: Partition = Partition { topic: 0, number: 1 };

    fn transact() -> Call {
        Call::Transact { values: vec![(P, v(0)), (OTHER, v(1))], input: None }
    }

    fn polled(reader: u32, partition: Partition, offset: u64, number: u64) -> Kind {
        Kind::PolledCommitted { reader, partition, offset, record: Seen::Value(v(number)) }
    }

    fn end(reader: u32) -> Kind {
        Kind::ReadAllCommitted { reader, topic: 0 }
    }

    #[test]
    fn every_reader_gets_all_of_a_committed_transaction() {
        Story::default().did(transact(), Answer::Plain).note(end(1)).expect(NAME);
        let mut story = Story::default();
        story.did(transact(), Answer::Plain).note(polled(1, P, 4, 0)).note(polled(1, OTHER, 2, 1));
        story.note(polled(1, P, 4, 0)).note(end(1)).expect(&[]);
        story.note(polled(2, P, 4, 0)).note(end(2)).expect(NAME);
    }

    #[test]
    fn a_torn_transaction_is_reported() {
        Story::default().unknown(transact()).note(end(1)).expect(&[]);
        Story::default().unknown(transact()).note(polled(1, P, 0, 0)).note(end(1)).expect(NAME);
    }

    #[test]
    fn a_value_of_a_failed_transaction_is_reported() {
        Story::default().failed(transact()).note(end(1)).expect(&[]);
        Story::default().failed(transact()).note(polled(1, P, 0, 0)).expect(NAME);
        let mut story = Story::default();
        let op = story.ask(transact());
        story.note(polled(1, P, 0, 0)).note(Kind::Failed { op, error: "no".to_owned() }).expect(NAME);
    }

    #[test]
    fn a_value_is_stored_once_and_where_it_was_sent() {
        Story::default().unknown(transact()).note(polled(1, P, 0, 0)).note(polled(1, P, 2, 0)).expect(NAME);
        Story::default().unknown(transact()).note(polled(1, OTHER, 0, 0)).expect(NAME);
    }

    #[test]
    fn the_results_of_a_message_are_published_once() {
        let publish = |number| Call::Transact { values: vec![(P, v(number))], input: Some((story::Q, 7)) };
        Story::default().unknown(publish(0)).note(Kind::Concluded).expect(NAME);
        let mut story = Story::default();
        story.unknown(publish(0)).did(publish(1), Answer::Plain).note(polled(1, P, 2, 1));
        story.note(Kind::Concluded).expect(&[]);
        story.note(polled(1, P, 0, 0)).expect(NAME);
    }
}
