//! A confirmed job is delivered until it is acked, and not to a request that begins after that. A refused one is never delivered.

use super::*;

#[derive(Default)]
pub(super) struct JobsEndOnce {
    /// The position of each worker's last request.
    asked: BTreeMap<u32, usize>,
    published: BTreeMap<String, (Told, usize)>,
    taken: BTreeSet<String>,
    /// The jobs that may be acked, with the position of the first confirmation.
    acked: BTreeMap<String, Option<usize>>,
}

impl Invariant for JobsEndOnce {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Seen(Kind::Job(Job::Published { job, told })) => {
                self.published.insert(job.clone(), (*told, now.at));
            }
            Step::Seen(Kind::Job(Job::Asking { worker })) => drop(self.asked.insert(*worker, now.at)),
            Step::Seen(Kind::Job(Job::Taken { worker, job })) => {
                self.taken.insert(job.clone());
                if let Some(Some(at)) = self.acked.get(job)
                    && Some(at) < self.asked.get(worker)
                {
                    found.add([*at], format!("job {job} is delivered after its ack was confirmed"));
                }
            }
            Step::Seen(Kind::Job(Job::Acked { job, told })) if *told != Told::Refused => {
                let first = self.acked.entry(job.clone()).or_default();
                *first = first.or((*told == Told::Done).then_some(now.at));
            }
            Step::Seen(Kind::Concluded) => {
                for (job, (told, at)) in &self.published {
                    match told {
                        Told::Done if !self.acked.contains_key(job) => found.add([*at], format!("job {job} is lost")),
                        Told::Refused if self.taken.contains(job) => {
                            found.add([*at], format!("job {job} was refused, and delivered"))
                        }
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_and_refused_jobs_are_reported() {
        let (published, acked) =
            (|told| Job::Published { job: "a".into(), told }, |told| Job::Acked { job: "a".into(), told });
        let (ask, take) = (|| Job::Asking { worker: 1 }, || Job::Taken { worker: 1, job: "a".into() });
        for (is_wrong, events) in [
            (false, [published(Told::Done), ask(), acked(Told::Done), take()]),
            (false, [published(Told::Done), acked(Told::Unknown), ask(), take()]),
            (true, [published(Told::Done), acked(Told::Done), ask(), take()]),
            (true, [published(Told::Done), ask(), take(), acked(Told::Refused)]),
            (true, [ask(), take(), acked(Told::Done), published(Told::Refused)]),
        ] {
            let mut story = Story::default();
            events.into_iter().for_each(|event| _ = story.note(Kind::Job(event)));
            story.note(Kind::Concluded).expect(if is_wrong { &["jobs_end_once"] } else { &[] });
        }
    }
}
