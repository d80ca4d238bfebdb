//! The front for the clients of Amazon SQS and SNS, which shares the HTTP port.
//!
//! ```text
//!   signature ──► tree ──► request ──┬──► messages ──┬──► answer, error
//!           (JSON or Query)          ├──► queues ────┤    (JSON or XML)
//!                                    ├──► sns ───────┤
//!                                    └──► sts ───────┘
//! ```
//!
//! Owns: the two protocols, Amazon's limits and texts (`operations`), the URLs of queues, and the checksums of messages.
//!
//! Never: decides about a message or a permission, or keeps the state of a client. So any node answers any request.

mod answer;
mod attributes;
mod batch;
mod console;
mod dialect;
mod error;
mod escape;
mod hex;
mod links;
mod messages;
mod names;
mod operations;
mod params;
mod queues;
mod request;
mod signature;
mod sns;
mod sts;
mod tree;

use std::future::ready;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_runtime::clock::Clock;
use highwater_service::front::{Reply, SignedFront, Task};
use highwater_service::{Client, Guest, Session};
use http::StatusCode;
use http::request::Parts;
use uuid::Uuid;

use self::answer::Answer;
use self::dialect::Dialect;
pub use self::operations::Account;
use self::operations::sns::{Issuer, SharedSigner};
use self::operations::{ErrorKind, Sqs, SqsError};
use self::request::Request;

#[derive(Debug)]
struct Front {
    account: Account,
    clock: Clock,
    signer: SharedSigner,
    signs_for_queues: bool,
}

/// The settings of the front.
#[derive(Clone, Debug)]
pub struct Options {
    /// Its region is for requests that name none.
    pub account: Account,
    /// False if SNS signs only the envelopes for HTTP endpoints.
    pub signs_for_queues: bool,
}

/// Returns the front.
pub fn front(Options { account, signs_for_queues }: Options) -> Box<dyn SignedFront> {
    Box::new(Front { account, clock: Clock::system(), signer: SharedSigner::default(), signs_for_queues })
}

/// Returns whether a text can be the id of an account.
pub fn is_account(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a text can be the region in an ARN.
pub fn is_region(text: &str) -> bool {
    (1..=63).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

impl Front {
    fn operations(&self, client: &Client, account: Account, base_url: String) -> Sqs {
        Sqs { service: client.sqs(), clock: client.clock().clone(), account, issuer: self.issuer(base_url) }
    }

    fn issuer(&self, base_url: String) -> Issuer {
        Issuer { base_url, signer: Arc::clone(&self.signer), signs_for_queues: self.signs_for_queues }
    }

    /// Answers with an error before the parameters are known.
    fn refuse(&self, head: &Parts, error: &SqsError) -> Reply {
        error::reply(Dialect::of(head), self.clock.unique_id(), error)
    }
}

impl SignedFront for Front {
    fn claims(&self, head: &Parts, path: &str) -> bool {
        request::is_one(head, path)
    }

    fn known_key(&self, guest: &Guest, head: &Parts) -> Option<String> {
        signature::known_key(guest, head)
    }

    fn answer_link(&self, guest: &Guest, head: &Parts, base_url: &str) -> Option<BoxFuture<'static, Reply>> {
        links::answer(self, guest, head, base_url)
    }

    fn log_in<'a>(
        &'a self,
        guest: &'a Guest,
        head: &'a Parts,
        body: &'a [u8],
    ) -> BoxFuture<'a, Result<Session, Reply>> {
        guest.speaks("sqs");
        Box::pin(async move { signature::log_in(guest, head, body).await.map_err(|error| self.refuse(head, &error)) })
    }

    fn answer(&self, client: Client, head: &Parts, body: &[u8], base_url: String) -> BoxFuture<'static, Reply> {
        let region = signature::region_of(head).filter(|region| is_region(region));
        let region = region.map_or_else(|| Arc::clone(&self.account.region), Arc::from);
        let sqs = self.operations(&client, Account { id: Arc::clone(&self.account.id), region }, base_url);
        match Request::read(sqs, client.user(), head, body) {
            Ok(request) => run(request, self.clock.unique_id()),
            Err(error) => Box::pin(ready(self.refuse(head, &error))),
        }
    }

    fn refusal(&self, head: &Parts, status: StatusCode, text: String) -> Reply {
        self.refuse(head, &SqsError::new(error::kind_of(status), text))
    }

    fn manage(
        &self,
        client: Client,
        task: Task,
        base_url: String,
    ) -> BoxFuture<'static, highwater_service::Result<Vec<(String, String)>>> {
        let sqs = self.operations(&client, self.account.clone(), base_url);
        Box::pin(async move { console::run(&sqs, task).await.map_err(console::api_error) })
    }
}

fn run(request: Request, id: Uuid) -> BoxFuture<'static, Reply> {
    Box::pin(async move {
        let mut out = Answer::to(request.dialect, &request.action);
        match act(&request, &mut out).await {
            Ok(()) => out.finish(&request.action, id),
            Err(error) => error::reply(request.dialect, id, &error),
        }
    })
}

async fn act(request: &Request, out: &mut Answer) -> Result<(), SqsError> {
    let running = match request.dialect {
        Dialect::SqsJson | Dialect::SqsQuery | Dialect::SqsQueryToJson => match messages::action(&request.action) {
            Some(action) => Some(action(request, out)),
            None => queues::run(request, out),
        },
        Dialect::Sns => sns::run(request, out),
        Dialect::Sts => sts::run(request, out),
    };
    let text = || format!("The action {} is not valid for this endpoint.", request.action);
    running.ok_or_else(|| SqsError::new(ErrorKind::InvalidAction, text()))?.await
}
