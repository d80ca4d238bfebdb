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
