//! Measures how soon a running cluster stores the messages of many schedules that are due in the same minute. It replaces
//! the topics `bench-schedules-*`.
//!
//! `cargo bench -p highwater-client --bench schedules -- minute HOST:PORT [TOPICS]`

#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark prints figures")]

#[allow(dead_code, reason = "this benchmark measures no bytes")]
mod common;

use std::collections::BTreeSet;
use std::time::Duration;

use common::{Failure, arguments, now_ms};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use highwater_client::{Admin, Client, NewSchedule, NewTopic, PartitionId, Position};

const SCHEDULES: usize = 10_000;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let (_, server, topics) = arguments()?;
    let client = Client::connect(server.as_str()).await?;
    let admin = client.admin();
    let topics: Vec<String> = (0..topics.unwrap_or(1)).map(|number| format!("bench-schedules-{number}")).collect();
    for topic in &topics {
        let _missing = admin.delete_topic(topic).await;
        admin.create_topic(NewTopic::new(topic).partitions(1)).await?;
    }
    let began_ms = now_ms();
    let due_ms = (began_ms + 120_000) / 60_000 * 60_000;
    let cron = format!("{} * * * *", due_ms / 60_000 % 60);
    let sets = (0..SCHEDULES).zip(topics.iter().cycle()).map(|(number, topic)| {
        admin.set_schedule(NewSchedule::cron(topic, number.to_string(), &cron).value(number.to_string()))
    });
    stream::iter(sets).buffer_unordered(32).try_for_each(async |_| Ok(())).await?;
    println!("{SCHEDULES} schedules were set in {} ms", now_ms() - began_ms);
    tokio::time::sleep(Duration::from_millis((due_ms - now_ms()).try_into()?)).await;
    while count(&admin, &topics).await? < SCHEDULES as u64 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!("all messages were stored {} ms after their time", now_ms() - due_ms);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let mut values = Vec::new();
    for topic in &topics {
        let mut reader = client.reader().topic(topic).from(Position::Start).stop_at_end().build().await?;
        while let Some(record) = reader.next_record().await {
            values.push(record?.value);
        }
    }
    println!("{} messages, {} different ones", values.len(), values.iter().collect::<BTreeSet<_>>().len());
    Ok(())
}

async fn count(admin: &Admin, topics: &[String]) -> Result<u64, Failure> {
    let mut count = 0;
    for topic in topics {
        count += admin
            .lookup_offsets(topic, &[(PartitionId::new(0), Position::End)])
            .await?
            .iter()
            .map(|end| end.offset.get())
            .sum::<u64>();
    }
    Ok(count)
}
