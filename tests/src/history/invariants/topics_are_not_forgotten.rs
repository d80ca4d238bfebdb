//! A topic that was created and not deleted is listed, even if its deletion was requested and rejected. One whose
//! creation was rejected is not listed, nor, in the end, one that was deleted.

use super::*;

#[derive(Default)]
pub(super) struct TopicsAreNotForgotten {
    topics: BTreeMap<String, Topic>,
}

#[derive(Default)]
struct Topic {
    /// The number of requests to create it that were not rejected.
    tries: usize,
    /// The number of requests to delete it that were not rejected.
    deletions: usize,
    /// The positions at which its creation and its deletion were confirmed.
    created: Option<usize>,
    deleted: Option<usize>,
    /// The positions of the first lists that had it, and that lacked it after its creation.
    listed: Option<usize>,
    missed: Option<usize>,
}

impl Invariant for TopicsAreNotForgotten {
    fn see(&mut self, now: &Moment<'_>, found: &mut Found<'_>) {
        match now.step {
            Step::Asked(Call::CreateTopic { name }) => self.topic(name).tries += 1,
            Step::Failed(Call::CreateTopic { name }) => {
                let topic = self.topic(name);
                topic.tries -= 1;
                if let (0, Some(listed)) = (topic.tries, topic.listed) {
                    found.add([listed], format!("topic {name} was listed, and then its creation was rejected"));
                }
            }
            Step::Failed(Call::DeleteTopic { name, .. }) => {
                let topic = self.topic(name);
                topic.deletions -= 1;
                if let (0, Some(missed)) = (topic.deletions, topic.missed) {
                    found.add([missed], format!("topic {name} is gone, but its deletion was rejected"));
                }
            }
            Step::Done(Call::CreateTopic { name }, _) => self.topic(name).created = Some(now.at),
            Step::Asked(Call::DeleteTopic { name, .. }) => self.topic(name).deletions += 1,
            Step::Done(Call::DeleteTopic { name, .. }, _) => self.topic(name).deleted = Some(now.at),
            Step::Done(Call::ListTopics, Answer::Topics { names }) => self.judge(names, false, now, found),
            Step::Seen(Kind::TopicsSeen { names, .. }) => self.judge(names, true, now, found),
            _ => {}
        }
    }
}

impl TopicsAreNotForgotten {
    fn topic(&mut self, name: &str) -> &mut Topic {
        self.topics.entry(name.to_owned()).or_default()
    }

    /// Judges a list of topics. Only the final one must know of every deletion.
    fn judge(&mut self, names: &[String], is_final: bool, now: &Moment<'_>, found: &mut Found<'_>) {
        let listed: BTreeSet<&String> = names.iter().collect();
        for (name, topic) in &mut self.topics {
            let is_listed = listed.contains(name);
            if is_listed {
                topic.listed.get_or_insert(now.at);
            } else if topic.created.is_some_and(|at| at < now.since) {
                topic.missed.get_or_insert(now.at);
            }
            let wrong = match (is_listed, &*topic) {
                (false, Topic { created: Some(at), deletions: 0, .. }) if *at < now.since => {
                    Some((*at, "created, but is missing"))
                }
                (true, Topic { deleted: Some(at), .. }) if is_final => Some((*at, "deleted, but exists")),
                (true, Topic { tries: 0, created: None, .. }) => Some((now.since, "rejected, but exists")),
                _ => None,
            };
            if let Some((place, what)) = wrong {
                found.add([place], format!("topic {name} was {what}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[&str] = &["topics_are_not_forgotten"];

    fn create() -> Call {
        Call::CreateTopic { name: "t".to_owned() }
    }

    fn delete() -> Call {
        Call::DeleteTopic { name: "t".to_owned(), topic: 0 }
    }

    fn listed(names: &[&str]) -> Answer {
        Answer::Topics { names: names.iter().map(|name| (*name).to_owned()).collect() }
    }

    #[test]
    fn a_topic_that_vanishes_is_reported() {
        Story::default().did(create(), Answer::Plain).did(Call::ListTopics, listed(&["other"])).expect(NAME);
    }

    #[test]
    fn a_deleted_topic_is_gone_in_the_end() {
        let mut story = Story::default();
        story.did(create(), Answer::Plain).did(delete(), Answer::Plain).did(Call::ListTopics, listed(&["t"]));
        story.did(Call::ListTopics, listed(&[])).expect(&[]);
        story.note(Kind::TopicsSeen { node: 1, names: vec!["t".to_owned()] }).expect(NAME);
    }

    #[test]
    fn a_rejected_deletion_leaves_the_topic() {
        let created = || {
            let mut story = Story::default();
            story.did(create(), Answer::Plain);
            story
        };
        created().failed(delete()).did(Call::ListTopics, listed(&[])).expect(NAME);
        created().unknown(delete()).failed(delete()).did(Call::ListTopics, listed(&[])).expect(&[]);
        let mut story = created();
        let op = story.ask(delete());
        story.did(Call::ListTopics, listed(&[])).expect(&[]);
        story.note(Kind::Failed { op, error: "no".to_owned() }).expect(NAME);
    }

    #[test]
    fn a_creation_may_not_be_rejected_after_the_topic_was_listed() {
        let mut story = Story::default();
        let op = story.ask(create());
        story.did(Call::ListTopics, listed(&["t"])).expect(&[]);
        story.note(Kind::Failed { op, error: "no".to_owned() }).expect(NAME);
    }

    #[test]
    fn a_rejected_topic_that_is_listed_is_reported() {
        Story::default().failed(create()).did(Call::ListTopics, listed(&["t"])).expect(NAME);
        Story::default().failed(create()).unknown(create()).did(Call::ListTopics, listed(&["t"])).expect(&[]);
    }
}
