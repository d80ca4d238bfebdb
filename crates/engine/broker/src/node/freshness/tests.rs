//! Tests of the conclusions that two nodes draw from each other's marks.
#![allow(clippy::unwrap_used)]

use highwater_storage::Starts;

use super::*;

const NODE: NodeId = NodeId::new(2);
const WITNESS: NodeId = NodeId::new(3);

/// Returns the marks of a directory that was started with these nonces, one after the other.
fn started(nonces: &[u8]) -> Starts {
    nonces.iter().fold(Starts::default(), |starts, nonce| starts.with_start([*nonce; 16]))
}

/// Passes the marks of `from` to `to`.
fn tell(from: (NodeId, &Starts), to: (NodeId, &mut Starts)) -> Result<(), Refusal> {
    let (own, others) = message::read(&message::known(from.1));
    remember(to.1, to.0, from.0, &own, &others)
}

#[test]
fn a_copy_is_refused_by_who_saw_the_node_run_on() {
    let stopped = started(&[1, 2]);
    let copies = [("of a stopped node", stopped.clone()), ("of a running one", stopped.clone().with_beat())];
    let ran_on = stopped.clone().with_beat().with_beat().with_start([3; 16]);
    for (what, copy) in copies {
        let mut witness = Starts::default();
        tell((NODE, &stopped), (WITNESS, &mut witness)).unwrap();
        tell((NODE, &ran_on), (WITNESS, &mut witness)).unwrap();
        // The copy was restored, started, and has run for long since.
        let back = (0..50).fold(copy.with_start([9; 16]), |starts, _| starts.with_beat());
        let refused = tell((NODE, &back), (WITNESS, &mut witness)).unwrap_err().to_string();
        assert!(refused.contains("older copy") && refused.contains("replace"), "{what}: {refused}");
        let remembered = *witness.of(NODE).last().unwrap();
        assert!(lacks(&back, remembered).is_some(), "{what}: it finds out itself");
        assert_eq!(lacks(&ran_on, remembered), None);
    }
}

#[test]
fn one_that_saw_it_is_enough() {
    let (before, after) = (started(&[1]), started(&[1, 2]));
    let (mut saw_it, mut was_away) = (Starts::default(), Starts::default());
    tell((NODE, &after), (WITNESS, &mut saw_it)).unwrap();
    let other = NodeId::new(4);
    tell((WITNESS, &saw_it), (other, &mut was_away)).unwrap();
    assert!(tell((NODE, &before.with_start([7; 16])), (other, &mut was_away)).is_err());
}

/// A node that never saw the original run on takes the copy for the newest directory, and says so to everybody.
#[test]
fn what_third_nodes_say_of_a_copy_takes_no_evidence_away() {
    let (before, after) = (started(&[1]), started(&[1, 2]));
    let (mut saw_it, mut was_away) = (Starts::default(), Starts::default());
    tell((NODE, &after), (WITNESS, &mut saw_it)).unwrap();
    let other = NodeId::new(4);
    for copy in [before.clone().with_start([7; 16]), before.with_start([8; 16]).with_start([9; 16])] {
        was_away = Starts::default();
        tell((NODE, &copy), (other, &mut was_away)).unwrap();
        tell((other, &was_away), (WITNESS, &mut saw_it)).unwrap();
        assert!(tell((NODE, &copy), (WITNESS, &mut saw_it)).is_err());
        let (_, remembered) = message::read(&message::known(&saw_it));
        assert!(remembered.iter().any(|(_, mark)| lacks(&copy, *mark).is_some()), "it finds out itself");
    }
    let ran_on = after.with_start([3; 16]);
    assert!(tell((NODE, &ran_on), (other, &mut was_away)).is_err(), "one of the two directories has to go");
}

#[test]
fn what_an_old_copy_remembers_of_others_takes_nothing_back() {
    let (old, new) = (started(&[1]), started(&[1, 2]));
    let mut copy = Starts::default();
    tell((NODE, &old), (WITNESS, &mut copy)).unwrap();
    let mut other = Starts::default();
    tell((NODE, &new), (NodeId::new(4), &mut other)).unwrap();
    tell((WITNESS, &copy), (NodeId::new(4), &mut other)).unwrap();
    assert_eq!(other.of(NODE).last().copied(), new.newest());
}

#[test]
fn what_comes_late_is_no_copy() {
    let said = started(&[1]).with_beat();
    let mut witness = Starts::default();
    tell((NODE, &said.clone().with_beat()), (WITNESS, &mut witness)).unwrap();
    let remembered = witness.clone();
    tell((NODE, &said), (WITNESS, &mut witness)).unwrap();
    assert_eq!(witness, remembered);
}
