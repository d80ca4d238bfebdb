//! Shows the state of a message in a queue, its failed attempts, and what can be done with it.

use highwater_notation::text::rounded_duration;
use highwater_proto::v1::{self, MessageEnding, MessageState, QueueRole};
use highwater_service::queues::SQS_KIND;
use highwater_types::{Operation, ResourceKind};
use maud::{Markup, html};

use super::action::form;
use super::actions::{MoveDeadLetters, MoveMessage};
use super::dead_search::Reason;
use super::page::Visit;
use super::records::Place;
use super::widgets::{counted, time};

pub(super) fn state(status: &v1::MessageStatus, role: QueueRole) -> Markup {
    html! {
        @match status.state() {
            MessageState::Leased => { "with " b { (worker(&status.worker)) } " for " (rounded_duration(status.held_ms)) }
            MessageState::Resting => { "retry in " (rounded_duration(status.left_ms)) }
            MessageState::Delayed => { "delayed until " (time(status.deliver_at_ms)) }
            MessageState::WaitsForKey => { "waits for an earlier message" }
            MessageState::Settling => { "its outcome is being written" }
            MessageState::Done => {
                (ending(status.ending()))
                @if let Some(offset) = status.replaced_by { ", replaced by offset " (offset) }
            }
            MessageState::Dead => {
                span.badge.warn { "dead" } " since " (time(status.death.unwrap_or_default().at_ms))
                @if !status.died_in().is_empty() { ", from " (status.died_in()) }
            }
            MessageState::Ready | MessageState::Unseen | MessageState::Unspecified => { (waiting(role)) }
        }
    }
}

const fn waiting(role: QueueRole) -> &'static str {
    match role {
        QueueRole::DeadLetters => "is a dead letter of another queue",
        QueueRole::Retry => "waits until it expires into another queue",
        QueueRole::Unspecified => "waits for a worker",
    }
}

/// All clients of SQS share one name, which tells a reader nothing.
fn worker(name: &str) -> &str {
    if name == SQS_KIND { "a client of SQS" } else { name }
}

const fn ending(ending: MessageEnding) -> &'static str {
    match ending {
        MessageEnding::Acked => "done",
        MessageEnding::Dropped => "dead, and then dropped, moved to a dead-letter queue or redriven from one",
        MessageEnding::Cancelled => "cancelled",
        MessageEnding::Expired => "expired",
        MessageEnding::Trimmed => "deleted from the topic before it was finished",
        MessageEnding::Skipped => "not for this queue",
        MessageEnding::Forgotten | MessageEnding::Unspecified => "finished; the queue does not know how",
    }
}

/// Shows the last reason, which opens to all failed attempts.
pub(super) fn attempts(status: &v1::MessageStatus) -> Markup {
    let reason = Reason::of(Some(status)).text();
    html! {
        @if let Some(last) = status.journal.last() {
            details {
                summary { (counted(last.number.into(), "attempt")) ": " (reason) }
                ol {
                    @for attempt in &status.journal {
                        li value=(attempt.number) {
                            span.muted { (time(attempt.at_ms)) @if !attempt.worker.is_empty() { ", " (worker(&attempt.worker)) ", " (rounded_duration(attempt.duration_ms)) } }
                            @if !attempt.reason.is_empty() { pre { (attempt.reason) } }
                        }
                    }
                }
            }
        } @else if status.death.is_some() { (reason) }
    }
}

/// Shows the buttons for a message. With `is_on_its_page`, they lead back to the page of the message.
pub(super) fn buttons(
    visit: &Visit,
    place: Place<'_>,
    group: &str,
    state: MessageState,
    is_on_its_page: bool,
) -> Markup {
    let (partition, offset) = (place.partition.to_string(), place.offset.to_string());
    let (selected, stay) = (format!("{partition}:{offset}"), is_on_its_page.to_string());
    let [topic, group] = [("topic", place.topic), ("group", group)];
    let message = [topic, group, ("partition", &partition), ("offset", &offset), ("stay", &stay)];
    let cancel = html! { button name="cancel" value="true" { "Cancel…" } };
    html! {
        @if visit.offers(Operation::AlterConfigs, ResourceKind::Group, group.1) {
            @match state {
                MessageState::Delayed | MessageState::Resting => {
                    (form::<MoveMessage>(visit, &message, html! { button { "Run now" } (cancel) }))
                }
                MessageState::Ready | MessageState::Unseen | MessageState::WaitsForKey => {
                    (form::<MoveMessage>(visit, &message, cancel))
                }
                MessageState::Dead => {
                    (form::<MoveDeadLetters>(visit, &[topic, group, ("selected", &selected)], html! {
                        button { "Redrive…" } button name="drop" value="true" { "Drop…" }
                    }))
                }
                MessageState::Leased => {
                    (form::<MoveMessage>(visit, &[&message[..], &[("running", "true")]].concat(), cancel))
                }
                MessageState::Settling | MessageState::Done | MessageState::Unspecified => {}
            }
        }
    }
}
