//! Tests of the HTTP front of one node: the API, webhooks, the console without a browser, and who is let in.

mod access;
mod calls;
mod console;
mod jobs;
mod management;
mod messages;
pub(crate) mod monitoring;
mod proxies;
mod queues;
mod webhooks;

use highwater_client::Client;
use highwater_tests::http::Http;
use serde_json::Value;

use crate::grpc::harness::Fixture;

const PUBLISH: &str = "/v1/topics/orders/messages?partition=0";
const BATCH: &str = "/v1/topics/orders/batch";

impl Fixture {
    fn http(&self) -> Http {
        Http::new(self.server.address_of("http").unwrap())
    }

    async fn client(&self) -> Client {
        Client::builder().servers([self.server.address().to_string()]).connect().await.unwrap()
    }
}

/// Returns one field of each object in a list.
pub(crate) fn each(list: &Value, field: &str) -> Value {
    list.as_array().unwrap_or_else(|| panic!("no list: {list}")).iter().map(|item| item[field].clone()).collect()
}

/// Returns the lines of a stream of events that begin with this name.
pub(crate) fn event_lines<'a>(events: &'a str, name: &str) -> Vec<&'a str> {
    events.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect()
}
