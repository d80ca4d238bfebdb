//! An incremental group of 200 members.

use highwater_groups::consumer::Answer;
use highwater_groups::consumer::command::ConsumerAnswer;

use crate::coordinator::Coordinator;
use crate::incremental_model::command;
use crate::script::parse::topic;

fn beat(coordinator: &mut Coordinator, member: usize, words: &str) -> ConsumerAnswer {
    let (_, mut decision) = coordinator.decide(command(&format!("beat g member=m{member} {words}")));
    let Answer::Consumer(answer) = decision.then.remove(0).answer else { panic!("not a heartbeat") };
    answer.unwrap()
}

#[test]
fn members_that_join_together_share_a_generation_and_a_later_one_disturbs_few() {
    let group = &mut Coordinator::default();
    group.topics.insert(topic("t"), 1_000);
    assert!((0..200).all(|member| beat(group, member, "topics=t").epoch.get() == 2));
    group.now_ms += 100;
    for member in 0..200 {
        // Joining again releases everything.
        assert_eq!(beat(group, member, "topics=t").assignment.unwrap().len(), 5);
    }

    group.now_ms += 100;
    let new = beat(group, 200, "topics=t");
    assert_eq!((new.epoch.get(), new.interval_ms, new.assignment), (4, 201, Some(Vec::new())));
    let donors: Vec<_> = (0..200).filter_map(|it| Some((it, beat(group, it, "epoch=3").assignment?))).collect();
    assert_eq!(donors.len(), 4);
    for (member, kept) in donors {
        let kept: Vec<_> = kept.iter().map(|at| format!("t-{}", at.partition)).collect();
        beat(group, member, &format!("epoch=3 owned={}", kept.join(",")));
    }
    let new = beat(group, 200, "epoch=4");
    assert_eq!((new.interval_ms, new.assignment.unwrap().len()), (5_000, 4));
}
