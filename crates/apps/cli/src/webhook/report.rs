//! Webhooks and their calls, as tables and as JSON.

use highwater_client::{Offset, PartitionId, Timestamp, Webhook, WebhookCall, WebhookDescription, WebhookQueue};
use highwater_notation::url::only_server;

use crate::output::{Page, Report, Table, row};
use crate::text::{count, ms, rounded_duration, time};

/// The calls in the table of `webhook show`. JSON has all that the node keeps.
const SHOWN_CALLS: usize = 10;

row! {
    pub(super) struct WebhookRow(it: Webhook) {
        pub(super) webhook: String = it.name,
        pub(super) topic: String = it.topic,
        pub(super) group: String = it.group,
        pub(super) url: String = it.url,
        parallel: u32 = it.parallel,
        timeout_ms: u64 = ms(it.timeout),
        header_names: Vec<String> = it.header_names,
        overlap_until_ms: Option<i64> = it.overlap_until.map(Timestamp::as_ms),
        #[serde(skip_serializing_if = "Option::is_none")]
        sns_topic: Option<String> = it.sns_topic,
    }
}

row! {
    pub(super) struct QueueRow(it: WebhookQueue) {
        pub(super) backlog: u64 = it.backlog,
        dead: u64 = it.dead,
        acked: u64 = it.acked,
        attempts_max: u32 = it.attempts_max,
        retry_period_ms: u64 = ms(it.retry_period),
        paused: Option<String> = it.paused,
    }
}

row! {
    pub(super) struct CallRow(it: WebhookCall) {
        id: String = it.id,
        at_ms: i64 = it.at.as_ms(),
        pub(super) duration_ms: u64 = ms(it.duration),
        partition: Option<u32> = it.partition.map(PartitionId::get),
        offset: Option<u64> = it.offset.map(Offset::get),
        attempt: Option<u32> = it.attempt,
        pub(super) status: Option<u32> = it.status,
        pub(super) error: Option<String> = it.error,
    }
}

row! {
    pub(super) struct Description(it: WebhookDescription, calls: Option<Vec<WebhookCall>>) {
        #[serde(flatten)]
        settings: WebhookRow = WebhookRow::new(it.webhook),
        queue: Option<QueueRow> = it.queue.map(QueueRow::new),
        calls: Option<Vec<CallRow>> = calls.map(|calls| calls.into_iter().map(CallRow::new).collect()),
    }
}

impl QueueRow {
    /// Returns what it takes for a message to become a dead letter.
    pub(super) fn retries(&self) -> String {
        let calls = count(self.attempts_max, "failed call");
        match self.retry_period_ms {
            0 => calls,
            period_ms => format!("{calls} in about {}", rounded_duration(period_ms)),
        }
    }
}

impl Report for Vec<WebhookRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no webhooks\n".to_owned();
        }
        let cells = self.iter().map(|row| (&row.webhook, &row.topic, &row.group, only_server(&row.url)));
        Table::new(["WEBHOOK", "TOPIC", "GROUP", "URL"]).rows(cells).render(page)
    }
}

impl Report for Description {
    fn table(&self, page: Page) -> String {
        let (settings, queue, mut table) = (&self.settings, self.queue.as_ref(), Table::default());
        table.row(("webhook", &settings.webhook));
        table.row(("url", &settings.url));
        table.row(("topic", &settings.topic));
        table.row(("group", &settings.group));
        table.row(("parallel", settings.parallel));
        table.row(("timeout", rounded_duration(settings.timeout_ms)));
        table.row(("headers", &settings.header_names));
        if let Some(until) = settings.overlap_until_ms {
            table.row(("old secret", format!("signs until {}", time(Timestamp::from_ms(until)))));
        }
        if let Some(topic) = &settings.sns_topic {
            table.row(("SNS topic", topic));
            table.row(("dead after", "the retries of its subscription's DeliveryPolicy"));
        } else {
            table.row(("dead after", queue.map(QueueRow::retries)));
        }
        table.row(("backlog", queue.map(|queue| queue.backlog)));
        table.row(("delivered", queue.map(|queue| queue.acked)));
        table.row(("dead", queue.map(|queue| queue.dead)));
        if let Some(reason) = queue.and_then(|queue| queue.paused.as_deref()) {
            table.row(("paused", if reason.is_empty() { "yes" } else { reason }));
        }
        match self.calls.as_deref() {
            None => table.render(page),
            Some([]) => format!("{}\nno calls since its node began to run it\n", table.render(page)),
            Some(calls) => format!("{}\n{}", table.render(page), call_table(calls).render(page)),
        }
    }
}

fn call_table(calls: &[CallRow]) -> Table {
    let cells = calls.iter().take(SHOWN_CALLS).map(|call| {
        let message = call.partition.zip(call.offset).map(|(partition, offset)| format!("{partition}/{offset}"));
        let result = call.error.clone().or_else(|| Some(format!("HTTP {}", call.status?)));
        let (at, duration) = (time(Timestamp::from_ms(call.at_ms)), rounded_duration(call.duration_ms.max(1)));
        (at, message.unwrap_or_else(|| "test".to_owned()), call.attempt, duration, result)
    });
    Table::new(["TIME", "MESSAGE", "ATTEMPT", "TOOK", "RESULT"]).wrap(["RESULT"]).rows(cells)
}
