//! The terms on which the webhook of a subscription sends one message. They are stored in the headers of its record, so a
//! message keeps the policy under which it was published.

use std::time::Duration;

use highwater_proto::v1::outcome::Kind;
use highwater_proto::v1::{self};

use super::record::{as_text, header, text_of};

const PREFIX: &str = "sqs.call.";
const HEADER: &str = "sqs.call.header.";
const PAUSES: &str = "sqs.call.pauses";
const RATE: &str = "sqs.call.rate";
const DISPOSABLE: &str = "sqs.call.disposable";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallTerms {
    /// The headers of the request, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The pause before each retry.
    pub pauses_s: Vec<u32>,
    /// The most calls a second.
    pub rate: Option<u32>,
    /// True if the message does not become a dead letter after its last failure.
    pub is_disposable: bool,
}

impl CallTerms {
    pub fn add_to(&self, record: &mut v1::Record) {
        let pauses = self.pauses_s.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let given = self.headers.iter().map(|(name, value)| header(format!("{HEADER}{name}"), value.clone()));
        record.headers.extend(given.chain([header(PAUSES, pauses)]));
        record.headers.extend(self.rate.map(|rate| header(RATE, rate.to_string())));
        record.headers.extend(self.is_disposable.then(|| header(DISPOSABLE, "true")));
    }

    /// Any producer of the topic may have written the record, so it cannot set headers that a receiver or a proxy trusts.
    pub fn of(record: &v1::Record) -> Self {
        let headers = record.headers.iter().filter_map(|it| {
            let name = it.name.strip_prefix(HEADER)?;
            let is_allowed = name.starts_with("x-amz-sns-") || ["content-type", "x-amzn-trace-id"].contains(&name);
            Some((name.to_owned(), as_text(it.value.as_deref()?)?.to_owned())).filter(|_| is_allowed)
        });
        Self {
            headers: headers.collect(),
            pauses_s: text_of(record, PAUSES).unwrap_or_default().split(',').filter_map(|it| it.parse().ok()).collect(),
            rate: text_of(record, RATE).and_then(|rate| rate.parse().ok()).filter(|rate| *rate > 0),
            is_disposable: text_of(record, DISPOSABLE).is_some(),
        }
    }

    /// Returns the least time from the start of this call to that of the next.
    pub fn interval(&self) -> Duration {
        self.rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate)
    }

    /// Returns what becomes of a message whose call has failed. Any other answer than 429 or an error of the server is final.
    pub fn after_failure(&self, attempt: u32, status: Option<u32>, reason: String) -> Kind {
        let may_pass = status.is_none_or(|status| status == 429 || status >= 500);
        match self.pauses_s.get(attempt.saturating_sub(1) as usize).filter(|_| may_pass) {
            Some(pause_s) => Kind::Fail(v1::Fail { reason, retry_after_ms: Some(u64::from(*pause_s) * 1_000) }),
            None if self.is_disposable => Kind::Ack(v1::Ack::default()),
            None => Kind::Reject(v1::Reject { reason }),
        }
    }
}

pub(super) fn without_terms(mut record: v1::Record) -> v1::Record {
    record.headers.retain(|header| !header.name.starts_with(PREFIX));
    record
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_terms_but_no_other_headers_for_the_request() {
        let headers = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), "a".to_owned())).collect();
        let terms =
            CallTerms { headers: headers(&["content-type"]), pauses_s: vec![0, 7], rate: Some(2), is_disposable: true };
        let mut record = v1::Record::default();
        CallTerms { headers: headers(&["content-type", "host", "cookie"]), ..terms.clone() }.add_to(&mut record);
        assert_eq!(CallTerms::of(&record), terms);
        assert_eq!(without_terms(record).headers, []);
    }

    #[test]
    fn only_failures_that_may_pass_are_retried_and_only_as_often_as_there_are_pauses() {
        let terms = CallTerms { pauses_s: vec![0, 7], ..CallTerms::default() };
        let pause = |attempt, status| match terms.after_failure(attempt, status, String::new()) {
            Kind::Fail(fail) => fail.retry_after_ms,
            _ => None,
        };
        assert_eq!([pause(1, None), pause(2, Some(429)), pause(2, Some(503))], [Some(0), Some(7_000), Some(7_000)]);
        assert_eq!([pause(3, None), pause(1, Some(404)), pause(1, Some(301))], [None; 3]);
    }
}
