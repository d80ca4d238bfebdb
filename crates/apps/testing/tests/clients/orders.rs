//! The Rust code of docs/start/testing.md.

use std::error::Error;
use std::time::Duration;

use highwater_client::{
    Client, Json, MessageOutcome, MessageState, NewTopic, QueueBackoff, QueueMessage, QueueSettings, QueueStart,
    Record, TestMessage, typed,
};
use highwater_testing::Node;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Order {
    cents: u64,
}

async fn bill(order: Order, _message: QueueMessage) -> MessageOutcome {
    if order.cents == 0 {
        return MessageOutcome::reject("nothing to bill");
    }
    MessageOutcome::reply("billed")
}

#[tokio::test]
async fn an_empty_order_is_rejected() -> Result<(), Box<dyn Error>> {
    let message = TestMessage::new(Record::json(&Order { cents: 0 })?);
    let outcome = message.handle_with(typed(Json, bill)).await;
    assert_eq!(outcome, MessageOutcome::reject("nothing to bill"));
    Ok(())
}

async fn bill_after_an_outage(order: Order, message: QueueMessage) -> MessageOutcome {
    if message.attempt < 3 {
        return MessageOutcome::fail("the bank does not answer");
    }
    bill(order, message).await
}

#[tokio::test]
async fn an_order_is_billed_after_an_outage() -> Result<(), Box<dyn Error>> {
    let node = Node::start()?;
    let client = Client::connect(node.address()).await?;
    client.admin().create_topic(NewTopic::new("orders")).await?;
    let settings = QueueSettings::new().backoff(QueueBackoff::Fixed { pause: Duration::from_millis(10) });
    client.admin().set_queue("orders", "billing", settings, QueueStart::Kept).await?;

    let job = client.jobs("orders", "billing").submit(Record::json(&Order { cents: 250 })?).await?;
    let worker = client.worker("orders", "billing").exit_when_empty(true).build();
    let stats = worker.run(typed(Json, bill_after_an_outage)).await?;

    assert_eq!(stats.failed, 2);
    assert_eq!(job.result(Duration::from_secs(30)).await?.value(), b"billed");
    Ok(())
}

#[tokio::test]
async fn an_order_is_given_up_after_five_attempts() -> Result<(), Box<dyn Error>> {
    let node = Node::start()?;
    let client = Client::connect(node.address()).await?;
    client.admin().create_topic(NewTopic::new("orders")).await?;
    let job = client.jobs("orders", "billing").submit(Record::json(&Order { cents: 250 })?).await?;

    let worker = client.worker("orders", "billing").build();
    let fail = |_: QueueMessage| async { MessageOutcome::fail("the bank does not answer") };
    tokio::spawn(async move { worker.run(fail).await });
    loop {
        let status = job.status().await?;
        if let MessageState::Resting { left } = status.state {
            node.advance(left)?;
        } else if let MessageState::Dead(_) = status.state {
            assert_eq!(status.attempts, 5);
            return Ok(());
        }
    }
}
