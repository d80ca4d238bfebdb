//! The commands of schedules, and feature level 28.

use std::sync::Arc;

use highwater_metadata::Command;
use highwater_metadata::schedule::{Owner, Schedule, ScheduleCommand, ScheduledMessage, Timing};
use highwater_types::shares::MemoryState;
use highwater_types::{FeatureLevel, PartitionId, Timestamp};

use crate::topology::{Cluster, topic};

fn schedule(name: &str, cron: &str) -> Schedule {
    let headers = vec![("priority".to_owned(), Some("5".into()))];
    Schedule {
        topic: "jobs".parse().unwrap(),
        name: name.to_owned(),
        timing: Timing { cron: cron.to_owned(), interval_ms: 0, zone: "Europe/Berlin".to_owned() },
        message: ScheduledMessage { key: Some("k".into()), value: Some("v".into()), headers },
        catch_up: 1,
        skips_overlap: true,
        owner: Some(Owner { user: "anna".into(), address: "10.0.0.7".to_owned(), is_external: true }),
        partition: PartitionId::new(0),
        is_paused: false,
        created_at: Timestamp::default(),
        since: Timestamp::default(),
        earlier: None,
    }
}

fn set(schedule: Schedule) -> Command {
    Command::Schedule(ScheduleCommand::Set(Arc::new(schedule)))
}

fn with_topic() -> Cluster {
    let mut cluster = Cluster::at(FeatureLevel::SCHEDULES);
    cluster.run(topic("jobs", 3)).unwrap();
    cluster
}

#[test]
fn what_cannot_run_is_refused_with_the_reason() {
    Cluster::at(FeatureLevel::QUEUE_LIMITS).refuses(set(schedule("a", "@daily")), "needs feature level 28");
    Cluster::at(FeatureLevel::SCHEDULES).refuses(set(schedule("a", "@daily")), "jobs");
    let mut cluster = with_topic();
    cluster.refuses(set(schedule("a", "0 0 31 4,6 *")), "never occurs");
    cluster.refuses(set(schedule("a/b", "@daily")), "a name must have");
    cluster.refuses(set(Schedule { catch_up: 2, ..schedule("a", "@daily") }), "would overlap");
    cluster.refuses(set(Schedule { catch_up: 1_001, ..schedule("a", "@daily") }), "at most 1000");
}

#[test]
fn a_user_gets_a_share_which_the_deletion_of_the_topic_frees() {
    let large = |number: usize, user: &str| {
        let mut large = schedule(&number.to_string(), "@daily");
        large.message = ScheduledMessage { value: Some(vec![0; 15 << 10].into()), ..ScheduledMessage::default() };
        large.owner = Some(Owner { user: user.into(), address: String::new(), is_external: false });
        set(large)
    };
    let mut cluster = with_topic();
    let count = (0..).take_while(|number| cluster.run(large(*number, "anna")).is_ok()).count();
    assert_eq!(count, 2_048 * 19 / 20);
    cluster.refuses(large(count, "anna"), "has its share");
    cluster.policy.memory = MemoryState::Short;
    cluster.run(large(0, "anna")).unwrap();
    cluster.run(large(count, "ben")).unwrap();
    cluster.run(Command::DeleteTopic { name: "jobs".parse().unwrap() }).unwrap();
    assert_eq!(*cluster.image.schedules(), Default::default());
}

#[test]
fn schedules_have_the_bytes_of_level_28() {
    let mut cluster = with_topic();
    let every = Timing { cron: String::new(), interval_ms: 90_000, zone: "UTC".to_owned() };
    let commands = [
        set(schedule("nightly", "30 2 * * *")),
        set(Schedule { timing: every, owner: None, ..schedule("often", "") }),
        set(schedule("gone", "@daily")),
        Command::Schedule(ScheduleCommand::Pause {
            topic: "jobs".parse().unwrap(),
            name: "often".into(),
            is_paused: true,
        }),
        Command::Schedule(ScheduleCommand::Remove { topic: "jobs".parse().unwrap(), name: "gone".into() }),
    ];
    commands.into_iter().for_each(|command| cluster.run(command).unwrap());
    let image = cluster.image.to_bytes();
    cluster.check_formats(image, ("level28/schedules", include_str!("fixtures/level28/schedules.hex")));
}
