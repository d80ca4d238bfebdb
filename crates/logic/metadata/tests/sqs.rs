//! SQS queues with their topics, and their encodings.

use highwater_metadata::{Command, MoveProgress, MoveStatus, MoveTask, Redrive, Reply, SqsCommand, SqsQueue, record};
use highwater_types::{FeatureLevel, Timestamp};

use crate::formats::check_list;
use crate::topology::{Cluster, grow, queue as amqp_queue, topic};

fn cluster_after(commands: impl IntoIterator<Item = Command>) -> Cluster {
    let mut cluster = Cluster::at(FeatureLevel::ELEVEN);
    commands.into_iter().for_each(|command| cluster.run(command).unwrap());
    cluster
}

fn create(name: &str, is_adopted: bool) -> Command {
    let queue = SqsQueue { is_adopted, ..SqsQueue::new(name.parse().unwrap(), Timestamp::from_ms(5)) };
    Command::Sqs(SqsCommand::Create(queue.into()))
}

fn replace(cluster: &Cluster, edit: fn(&mut SqsQueue)) -> Command {
    let mut queue = SqsQueue::clone(cluster.image.sqs_queue("jobs").unwrap());
    queue.version += 1;
    edit(&mut queue);
    Command::Sqs(SqsCommand::Replace(queue.into()))
}

fn delete(cluster: &Cluster) -> Command {
    Command::Sqs(SqsCommand::Delete(cluster.image.sqs_queue("jobs").unwrap().topic))
}

fn start_task(queue: &mut SqsQueue) {
    queue.move_tasks.push(MoveTask {
        id: "task".into(),
        destination: Some("a".into()),
        targets: vec!["a".into()],
        rate: Some(3),
        started_at: Timestamp::from_ms(6),
        to_move: 9,
        moved: 0,
        status: MoveStatus::Cancelling,
        failure: Some("why".into()),
    });
}

fn advance(task: &str, moved: u64) -> Command {
    Command::Sqs(SqsCommand::Advance(MoveProgress { queue: "jobs".parse().unwrap(), task: task.into(), moved }))
}

fn topics_and_queues(cluster: &Cluster) -> [usize; 2] {
    [cluster.image.topics().len(), cluster.image.sqs_queues().count()]
}

#[test]
fn a_queue_and_its_own_topic_come_and_go_together() {
    Cluster::at(FeatureLevel::TEN).refuses(create("jobs", false), "needs feature level 11");
    let mut cluster = cluster_after([create("jobs", false)]);
    assert!(cluster.settings("jobs").contains("retention.queues=ack:sqs"));
    cluster.refuses(create("jobs", true), "outdated");
    cluster.refuses(grow("jobs"), "more than one partition needs feature level 25");
    cluster.refuses(amqp_queue("jobs"), "sharing an SQS queue needs feature level 25");
    let (deletion, change) = (delete(&cluster), replace(&cluster, start_task));
    cluster.run(deletion.clone()).unwrap();
    assert_eq!(topics_and_queues(&cluster), [0, 0]);

    // Late commands about the first queue leave the second one alone.
    cluster.run(create("jobs", false)).unwrap();
    cluster.run(deletion).unwrap();
    cluster.refuses(change, "outdated");
    assert_eq!(topics_and_queues(&cluster), [1, 1]);
    cluster.run(Command::DeleteTopic { name: "jobs".parse().unwrap() }).unwrap();
    assert_eq!(topics_and_queues(&cluster), [0, 0]);
}

#[test]
fn a_topic_is_adopted_only_on_purpose_and_outlives_its_queue() {
    let mut cluster = cluster_after([topic("jobs", 1), topic("wide", 2), amqp_queue("taken")]);
    cluster.refuses(create("jobs", false), "outdated");
    cluster.refuses(create("gone", true), "outdated");
    cluster.refuses(create("wide", true), "more than one partition");
    cluster.refuses(create("taken", true), "holds an AMQP queue");
    cluster.refuses(create("__groups", false), "reserved");
    cluster.run(create("jobs", true)).unwrap();
    cluster.run(delete(&cluster)).unwrap();
    assert_eq!((topics_and_queues(&cluster), cluster.settings("jobs").as_str()), ([3, 0], ""));
}

#[test]
fn no_change_overwrites_another_one() {
    let mut cluster = cluster_after([create("jobs", false)]);
    let (first, second) = (replace(&cluster, start_task), replace(&cluster, |queue| queue.delay_s = 1));
    cluster.run(first.clone()).unwrap();
    cluster.run(first).unwrap();
    cluster.refuses(second, "outdated");
    let third = replace(&cluster, |queue| queue.delay_s = 1);
    cluster.run(advance("task", 4)).unwrap();
    for late in [third, advance("task", 3), advance("other", 5)] {
        cluster.refuses(late, "outdated");
    }
    assert_eq!(cluster.image.sqs_queue("jobs").unwrap().move_tasks[0].moved, 4);
}

#[test]
fn queues_have_the_bytes_of_level_11() {
    let mut cluster = cluster_after([topic("jobs", 1), create("jobs", true)]);
    let fill = |queue: &mut SqsQueue| {
        (queue.is_fifo, queue.deduplicates_content, queue.deduplicates_by_group) = (true, true, true);
        (queue.delay_s, queue.wait_s) = (1, 2);
        queue.redrive = Some(Redrive { target: "dead".into(), receives_max: 3 });
        queue.other_attributes.insert("Policy".into(), "{}".into());
        queue.tags.insert("team".into(), String::new());
        start_task(queue);
    };
    cluster.run(replace(&cluster, fill)).unwrap();
    cluster.run(advance("task", 4)).unwrap();
    let image = cluster.image.clone();
    cluster.run(delete(&cluster)).unwrap();

    let (records, reply) = (record::encode(&cluster.records), Reply::Outdated.to_bytes());
    assert_eq!((record::decode(&records), Reply::from_bytes(&reply)), (Ok(cluster.records), Ok(Reply::Outdated)));
    let mut parts = vec![image.to_bytes(), records, reply];
    for command in cluster.commands {
        parts.push(command.to_bytes());
        assert_eq!(Command::from_bytes(&command.to_bytes()), Ok(command));
    }
    check_list(("level11/sqs", include_str!("fixtures/level11/sqs.hex")), &parts, Clone::clone, |bytes| {
        Ok(bytes.to_vec().into())
    });
}
