//! The host of a partition that only takes messages: one of a stream, or of a topic that is bound to an exchange.

use std::future::poll_fn;
use std::task::Poll;

use highwater_api_core::Result;
use highwater_api_relay::protocol::{Answer, Notice, QueueStatus, Request};
use highwater_routing::topology::QueueOptions;
use highwater_types::TopicPartition;

use super::attached::Attached;
use super::not_here;
use super::writer::{Incoming, LogWriter};
use crate::AmqpService;

pub(super) async fn serve(service: &AmqpService, id: TopicPartition, links: &mut Attached) -> Result<()> {
    let mut writer = LogWriter::open(service, id, None)?;
    let options = QueueOptions::default();
    let handle = writer.replica.handle.clone();
    let mut leaderships = handle.leaderships();
    loop {
        let requested = poll_fn(|context| match writer.poll_confirm(context, links) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            _ if writer.held_back.poll_due(context).is_ready() => Poll::Ready(Ok(())),
            _ => links.mailbox.poll_filled(context).map(Ok),
        });
        tokio::select! {
            biased;
            requested = requested => requested?,
            _ = leaderships.wait_for(|led| !led.is_leader) => break,
        }
        let mut incoming = Vec::new();
        for (link, request) in links.take_requests() {
            match request {
                Request::Publish(publication) => incoming.push(Incoming::new(link, publication, &options)),
                Request::Call(_) => {
                    let ready = handle.record_count();
                    let published = handle.written_count();
                    let status = QueueStatus { ready, published, ..QueueStatus::default() };
                    links.send(link, Notice::Answer(Answer { status, ..Answer::default() }));
                }
                _ => {}
            }
        }
        writer.select(&mut incoming, links).await?;
        writer.append(incoming, links).await?;
        if links.is_empty() {
            return Ok(());
        }
    }
    poll_fn(|context| writer.poll_confirm(context, links)).await.and(Err(not_here()))
}
