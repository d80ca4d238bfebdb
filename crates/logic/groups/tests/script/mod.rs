//! A coordinator, driven by lines of text.

pub(crate) mod parse;
pub(crate) mod print;

use std::fmt::Write as _;

use highwater_groups::consumer::{Answer, Command, Decision, GroupsImage};
use parse::Words;

use crate::coordinator::Coordinator;

#[derive(Default)]
pub(crate) struct Script {
    coordinator: Coordinator,
    /// `true` while records are proposed but not committed.
    is_held: bool,
}

impl Script {
    /// Runs one line and returns its result as lines of text.
    pub(crate) fn run(&mut self, line: &str) -> String {
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let mut words = Words::new(rest);
        let text = match verb {
            "config" => self.configure(&mut words),
            "topic" => {
                self.coordinator.topics.insert(parse::topic(&words.name()), words.number("partitions").unwrap());
                String::new()
            }
            "wait" => self.wait(words.name().parse().unwrap()),
            "hold" => {
                self.is_held = true;
                String::new()
            }
            "commit-log" => self.commit(),
            "crash" => self.crash(),
            "churn" => self.churn(&words.name(), words.number("count").unwrap()),
            "image" => print::image(&self.coordinator.image),
            _ => {
                let command = parse::command(verb, &mut words);
                self.decide(command)
            }
        };
        print::shorten(&text)
    }

    fn configure(&mut self, words: &mut Words) -> String {
        let config = &mut self.coordinator.config;
        let mut number = |key, default| words.number(key).map_or(default, u64::from);
        config.initial_rebalance_delay_ms = number("delay_ms", config.initial_rebalance_delay_ms);
        config.offsets_retention_ms = number("retention_ms", config.offsets_retention_ms);
        config.sweep_interval_ms = number("sweep_ms", config.sweep_interval_ms);
        config.members_max = number("members", config.members_max as u64) as usize;
        String::new()
    }

    fn decide(&mut self, command: Command) -> String {
        let (ticket, decision) = self.coordinator.decide(command);
        let is_answered = decision.now.iter().chain(&decision.then).any(|reply| reply.to == ticket);
        let text = if is_answered { String::new() } else { format!("waits as {ticket}\n") };
        text + &self.take(decision)
    }

    fn take(&mut self, decision: Decision) -> String {
        let mut text = String::new();
        decision.records.iter().for_each(|record| writeln!(text, "record {record}").unwrap());
        text += &print::replies(&self.coordinator.propose(decision));
        if !self.is_held {
            text += &self.commit();
        }
        text
    }

    /// Commits all proposed records.
    fn commit(&mut self) -> String {
        self.is_held = false;
        let replies = std::iter::from_fn(|| self.coordinator.commit(GroupsImage::replay));
        replies.map(|replies| print::replies(&replies)).collect()
    }

    fn crash(&mut self) -> String {
        self.is_held = false;
        let (lost, unknown) = self.coordinator.crash();
        let unknown = unknown.iter().map(|ticket| format!("{ticket}: not the coordinator\n"));
        format!("lost {lost} records\n{}", unknown.collect::<String>())
    }

    /// Advances the time and prints each event when it is due.
    fn wait(&mut self, ms: u64) -> String {
        let (mut text, end) = (String::new(), self.coordinator.now_ms + ms);
        while let Some(decision) = self.coordinator.tick(end) {
            let now = self.coordinator.now_ms;
            let events = self.take(decision);
            if !events.is_empty() {
                write!(text, "at {now}\n{events}").unwrap();
            }
        }
        text
    }

    /// Lets a number of members join and leave, one after another.
    fn churn(&mut self, group: &str, count: u32) -> String {
        let (mut most, mut records) = (0, 0);
        for _ in 0..count {
            let join = parse::command("join", &mut Words::new(&format!("{group} client=c")));
            let (ticket, joining) = self.coordinator.decide(join);
            let joined = joining.then.iter().find_map(|reply| match &reply.answer {
                Answer::Join(Ok(joined)) => Some(joined.member.to_string()),
                _ => None,
            });
            let member = joined.unwrap_or_else(|| format!("c#{ticket}"));
            let leave = parse::command("leave", &mut Words::new(&format!("{group} member={member}")));
            // Both requests count as one in the numbers that a script shows.
            self.coordinator.tickets -= 1;
            let (_, leaving) = self.coordinator.decide(leave);
            for decision in [joining, leaving] {
                records += decision.records.len();
                let _ = self.take(decision);
            }
            most = most.max(self.coordinator.image.to_bytes().len());
        }
        format!("{records} records, an image of at most {most} bytes\n")
    }
}
