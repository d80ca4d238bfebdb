//! Random steps of a window and a server, with a network that breaks.

use proptest::prelude::*;

use super::log::Log;
use super::*;

#[derive(Clone, Debug)]
enum Step {
    Push(u64),
    Send,
    /// The server takes the next request from the stream and answers.
    Serve,
    /// The server refuses the next request without processing it.
    Refuse,
    /// The server answers that the outcome of the next request is unknown; it has stored it, or not.
    ReportUnknown(bool),
    /// The client reads the next answer.
    Answer,
    /// The stream breaks; the server still receives this many of the requests on it.
    Break(usize),
    /// Time passes.
    Wait(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (1..4_u64).prop_map(Step::Push),
        6 => Just(Step::Send),
        5 => Just(Step::Serve),
        1 => Just(Step::Refuse),
        1 => any::<bool>().prop_map(Step::ReportUnknown),
        6 => Just(Step::Answer),
        1 => (0..6_usize).prop_map(Step::Break),
        1 => (1..60_u64).prop_map(Step::Wait),
    ];
    proptest::collection::vec(step, 1..200)
}

/// One stream between a window and a server.
struct Simulation {
    test: Fixture,
    log: Log,
    requests: VecDeque<(u64, Bytes)>,
    answers: VecDeque<(u64, Result<Option<Offset>, ServerError>)>,
    settled: Vec<(u64, Result<RecordMetadata, ProduceError>)>,
    invalid_every: u64,
}

impl Simulation {
    fn store(&mut self, batch: &Bytes) -> Result<Option<Offset>, ServerError> {
        ValidBatch::check(batch.clone(), batch.len()).expect("the client sends valid batches");
        if self.invalid_every > 0 && (numbers(batch)[0] + 1).is_multiple_of(self.invalid_every) {
            return Err(error(ErrorCode::InvalidBatch));
        }
        let stored = self.log.append(batch).map_err(|(code, _)| error(code))?;
        Ok(Offset::new(stored.base_offset))
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Push(count) if self.test.window.has_room() => self.test.push(*count),
            Step::Send => self.requests.extend(self.test.window.next_request(self.test.now)),
            Step::Serve => self.serve(|simulation, batch| simulation.store(batch)),
            Step::Refuse => self.serve(|_, _| Err(error(ErrorCode::Overloaded))),
            Step::ReportUnknown(stores) => self.serve(|simulation, batch| {
                if *stores {
                    let _ = simulation.store(batch);
                }
                Err(error(ErrorCode::OutcomeUnknown))
            }),
            Step::Answer => {
                if let Some((correlation, result)) = self.answers.pop_front() {
                    self.test.window.on_answer(correlation, result).unwrap();
                }
            }
            Step::Break(arrive) => self.break_stream(*arrive),
            Step::Wait(seconds) => {
                self.test.now += Duration::from_secs(*seconds);
                if self.test.window.is_stalled(self.test.now) {
                    self.break_stream(0);
                }
                self.test.window.expire(self.test.now);
            }
            Step::Push(_) => {}
        }
        self.test.window.recover();
        assert!(!self.test.window.needs_identity(), "the simulation loses no identity");
        let settled = self.test.settled();
        self.settled.extend(settled);
    }

    fn serve(&mut self, answer: impl FnOnce(&mut Self, &Bytes) -> Result<Option<Offset>, ServerError>) {
        if let Some((correlation, batch)) = self.requests.pop_front() {
            let result = answer(self, &batch);
            self.answers.push_back((correlation, result));
        }
    }

    fn break_stream(&mut self, arrive: usize) {
        for (_, batch) in std::mem::take(&mut self.requests).into_iter().take(arrive) {
            let _ = self.store(&batch);
        }
        self.answers.clear();
        self.test.window.on_break(&broken());
    }

    /// Ends all faults, and checks that everything settles.
    fn restore_server(&mut self) {
        for _ in 0..1_000 {
            if self.test.window.is_empty() && self.test.deliveries.is_empty() {
                return;
            }
            [Step::Send, Step::Serve, Step::Answer].iter().for_each(|step| self.step(step));
        }
        panic!("{} records do not settle", self.test.deliveries.len());
    }

    fn check(&self) {
        let log: Vec<u64> = self.log.batches.iter().flat_map(|(_, batch)| numbers(batch)).collect();
        assert!(log.is_sorted_by(|before, after| before < after), "out of order or twice: {log:?}");
        assert_eq!(self.settled.len() as u64, self.test.next_record, "everything is settled");
        for (number, result) in &self.settled {
            let at = log.binary_search(number).ok();
            match result {
                Ok(metadata) => {
                    let at = at.unwrap_or_else(|| panic!("record {number} was acknowledged but is missing"));
                    let reported = metadata.offset.map_or(at as u64, Offset::get);
                    assert_eq!(reported, at as u64, "the offset of record {number}");
                }
                Err(error) if error.outcome() == Outcome::NotDone => {
                    assert_eq!(at, None, "record {number} is stored, but failed: {error}");
                }
                Err(_) => {}
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn records_are_stored_once_in_order_and_errors_are_true(
        steps in steps(),
        invalid_every in prop_oneof![Just(0_u64), 5..20_u64],
    ) {
        let mut simulation = Simulation {
            test: Fixture::new(options()),
            log: Log::default(),
            requests: VecDeque::new(),
            answers: VecDeque::new(),
            settled: Vec::new(),
            invalid_every,
        };
        steps.iter().for_each(|step| simulation.step(step));
        simulation.restore_server();
        simulation.check();
    }
}
