//! Random changes, with routing compared to a list of bindings that is searched by backtracking.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

/// The name, the type and the alternate exchange of each exchange, and whether it is deleted with its last binding.
const EXCHANGES: [(&str, &str, &str, bool); 4] = [
    ("x0", "topic", "missing", false),
    ("x1", "topic", "x2", true),
    ("x2", "direct", "x3", false),
    ("x3", "fanout", "x1", true),
];
const NAMES: [&str; 8] = ["x0", "x1", "x2", "x3", "q0", "q1", "q2", "q3"];

#[derive(Clone, Debug)]
enum Step {
    Declare(&'static str),
    Delete(&'static str),
    Bind(Binding),
    Unbind(usize),
}

#[derive(Default)]
struct Model {
    names: BTreeSet<String>,
    bindings: BTreeSet<Binding>,
}

fn words(key: &str) -> Vec<&str> {
    if key.is_empty() { Vec::new() } else { key.split('.').collect() }
}

fn fits(pattern: &[&str], key: &[&str]) -> bool {
    match (pattern, key) {
        (["#", rest @ ..], _) => (0..=key.len()).any(|taken| fits(rest, &key[taken..])),
        ([first, rest @ ..], [word, others @ ..]) => (*first == "*" || first == word) && fits(rest, others),
        _ => pattern.is_empty() && key.is_empty(),
    }
}

impl Model {
    fn visit(&self, name: &str, key: &str, seen: &mut BTreeSet<String>) {
        let is_new = self.names.contains(name) && seen.insert(name.into());
        let Some((_, kind, alternate, _)) = EXCHANGES.into_iter().find(|it| is_new && it.0 == name) else { return };
        let is_selected = |binding: &&Binding| match kind {
            "topic" => fits(&words(&binding.key), &words(key)),
            _ => kind == "fanout" || binding.key == key,
        };
        let selected: Vec<_> = self.bindings.iter().filter(|it| it.source == name).filter(is_selected).collect();
        let next = selected.iter().map(|it| it.destination.name()).chain(selected.is_empty().then_some(alternate));
        next.for_each(|name| self.visit(name, key, seen));
    }

    fn delete(&mut self, name: &str) {
        self.names.remove(name);
        let all = self.bindings.clone();
        all.iter().filter(|it| it.source == name || it.destination.name() == name).for_each(|it| self.unbind(it));
    }

    fn unbind(&mut self, binding: &Binding) {
        let was_last = self.bindings.remove(binding) && self.bindings.iter().all(|it| it.source != binding.source);
        if was_last && EXCHANGES.iter().any(|(name, .., is_auto_delete)| *name == binding.source && *is_auto_delete) {
            self.delete(&binding.source);
        }
    }

    fn step(&mut self, topology: &mut Topology, step: Step) {
        match step {
            Step::Declare(name) => {
                let changes = match EXCHANGES.into_iter().find(|it| it.0 == name) {
                    Some((_, kind, alternate, is_auto_delete)) => {
                        let declare = exchange(name, kind, &format!("alternate-exchange={alternate}"));
                        topology.put_exchange(DeclareExchange { is_auto_delete, ..declare })
                    }
                    None => topology.put_queue(name, ""),
                };
                assert_eq!(changes, Ok(self.names.insert(name.into()).into()));
            }
            Step::Delete(name) => {
                topology.run(&Request::DeleteQueues { ids: vec![queue(name, "").unwrap().id] }).unwrap();
                topology
                    .run(&Request::DeleteExchange { vhost: "/".into(), name: name.into(), if_unused: false })
                    .unwrap();
                self.delete(name);
            }
            Step::Bind(binding) => {
                let has_ends = self.names.contains(&binding.source) && self.names.contains(binding.destination.name());
                assert_eq!(
                    topology.set(binding.clone(), true).ok(),
                    has_ends.then(|| self.bindings.insert(binding).into())
                );
            }
            Step::Unbind(number) => {
                let Some(binding) = self.bindings.iter().cycle().nth(number).cloned() else { return };
                self.unbind(&binding);
                assert_eq!(topology.set(binding, false), Ok(1));
            }
        }
    }
}

fn key() -> impl Strategy<Value = String> {
    vec(select(&["a", "a", "b", "", "*", "#", "#"][..]), 0..5).prop_map(|words| words.join("."))
}

fn step() -> impl Strategy<Value = Step> {
    let name = || select(&NAMES[..]);
    prop_oneof![
        2 => name().prop_map(Step::Declare),
        1 => name().prop_map(Step::Delete),
        8 => (select(&NAMES[..4]), name(), key()).prop_map(|(from, to, key)| Step::Bind(binding(from, to, &key))),
        2 => (0..20_usize).prop_map(Step::Unbind),
    ]
}

proptest! {
    #[test]
    fn routing_agrees_with_the_model(steps in vec(step(), 0..40), keys in vec(key(), 12)) {
        let (mut model, mut topology) = (Model::default(), Topology::default());
        NAMES.map(Step::Declare).into_iter().chain(steps).for_each(|step| model.step(&mut topology, step));
        prop_assert!(topology.bindings("/").eq(&model.bindings));
        for (name, ..) in EXCHANGES {
            prop_assert_eq!(topology.exchange("/", name).is_some(), model.names.contains(name));
            for key in keys.iter().filter(|_| model.names.contains(name)) {
                let mut seen = BTreeSet::new();
                model.visit(name, key, &mut seen);
                seen.retain(|name| name.starts_with('q'));
                prop_assert_eq!(topology.reached(name, key, &Table::default()), Vec::from_iter(seen));
            }
        }
        // Deletions leave nothing in the indexes and sizes that a fresh topology would not have.
        let mut rebuilt = Topology::default();
        topology.to_changes().iter().for_each(|change| rebuilt.apply(change));
        prop_assert_eq!(rebuilt, topology);
    }
}
