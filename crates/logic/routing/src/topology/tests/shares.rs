//! What one user can declare leaves room for the others.

use highwater_types::wire::{self, Raw};

use super::*;

fn by(user: &str, binding: Binding, is_bound: bool) -> Request {
    Request::SetBinding { vhost: DEFAULT_VHOST.to_owned(), binding, is_bound }.by(Creator(Some(user.into())))
}

fn carry_out(topology: &mut Topology, request: &Request) -> Result<(), Refusal> {
    topology.decide(request).map(|changes| changes.iter().for_each(|change| topology.apply(change)))
}

fn large(number: usize, value: &Value) -> Binding {
    let (destination, arguments) = (Destination::Topic("t".into()), Table::from([("v", value.clone())]));
    Binding { destination, arguments, ..binding("amq.direct", "", &number.to_string()) }
}

#[test]
fn a_user_stops_at_its_share_of_encoded_bytes_and_of_memory() {
    let (text, voids) = (Value::from("x".repeat(16_000).as_str()), Value::Array(vec![Value::Void; 1_600]));
    for (value, what) in [(text, "33554432 bytes of exchanges"), (voids, "134217728 bytes of memory")] {
        let mut topology = Topology::default();
        let mut fill = |user, first: usize| {
            let bind = |number| Some((number, carry_out(&mut topology, &by(user, large(number, &value), true)).err()?));
            (first..first + 3_000).find_map(bind).unwrap()
        };
        let (count, refusal) = fill("greedy", 0);
        assert!(refusal.text.contains(&format!("user 'greedy' has reached its share of {what}")), "{refusal}");
        let (end, refusal) = fill("other", count);
        assert!(end - count > count / 5 && refusal.text.contains("the cluster has reached"), "{end}: {refusal}");

        // The accounts follow from the stored form, and a deletion by anybody is credited to the creator.
        let mut restored = Topology::default();
        for change in topology.to_changes() {
            let mut bytes = Vec::new();
            wire::Value::encode(&change, &mut bytes);
            restored.apply(&wire::Value::decode(Raw::Bytes(&bytes)).unwrap());
        }
        assert!(restored == topology);
        (0..end).for_each(|number| carry_out(&mut restored, &by("third", large(number, &value), false)).unwrap());
        assert_eq!(restored, Topology::default());
    }
}

#[test]
fn arguments_are_limited_by_their_memory() {
    let voids = Value::Array(vec![Value::Void; 16_000]);
    let refusal = carry_out(&mut Topology::default(), &by("user", large(0, &voids), true)).unwrap_err();
    assert!(refusal.text.contains("decoded table of arguments"), "{refusal}");
}

fn policy(name: &str, pattern: &str) -> Policy {
    Policy { name: name.into(), pattern: pattern.into(), definition: table("max-length=1"), ..Policy::default() }
}

#[test]
fn a_long_name_and_a_costly_policy_exclude_each_other_in_either_order() {
    let costly = Request::SetPolicy { vhost: "/".into(), policy: policy("p", "(.?){1000}!") };
    let long = "x".repeat(255);
    let mut topology = with_queue();
    topology.run(&costly).unwrap();
    topology.put_queue("short", "").unwrap();
    for refused in [topology.put_queue(&long, ""), topology.put_exchange(exchange(&long, "topic", ""))] {
        assert!(refused.unwrap_err().text.contains("comparing this name"));
    }
    topology.run(&Request::DeletePolicy { vhost: "/".into(), is_operator: false, name: "p".into() }).unwrap();
    topology.put_queue(&long, "").unwrap();
    assert!(topology.run(&costly).unwrap_err().text.contains("takes too long"));
}

#[test]
fn a_user_stops_at_its_share_of_the_comparisons_with_policies() {
    // The steps of a pattern that backtracks are estimated, so the test need not take them.
    let stored = Change::PolicySet { vhost: "/".into(), policy: policy("p", r"^(a)\1") };
    let mut topology = Topology::default();
    topology.apply(&stored);
    let empty = topology.clone();
    for (user, words) in [("greedy", "the names of this user"), ("other", "all names")] {
        let declare = |number| {
            let queue = queue(&format!("{user}{number:x<240}"), "").unwrap().into();
            let request = Request::DeclareQueue { queue, may_adopt: false }.by(Creator(Some(user.into())));
            Some((number, carry_out(&mut topology, &request).err()?))
        };
        let (count, refusal) = (0..2_000).find_map(declare).unwrap();
        assert!(count > 300 && refusal.text.contains(words), "{count}: {refusal}");
    }
    let cheap = |name: &str| Request::SetPolicy { vhost: "/".into(), policy: policy(name, "^a") };
    assert!(carry_out(&mut topology, &cheap("another")).unwrap_err().text.contains("takes too long"));
    carry_out(&mut topology, &cheap("p")).unwrap();
    topology.put_exchange(exchange(&"x".repeat(255), "topic", "")).unwrap();

    topology.apply(&stored);
    topology.apply(&Change::ExchangeDeleted { vhost: "/".into(), name: "x".repeat(255) });
    let ids = topology.queues().map(|queue| queue.id).collect();
    carry_out(&mut topology, &Request::DeleteQueues { ids }).unwrap();
    assert_eq!(topology, empty);
}
