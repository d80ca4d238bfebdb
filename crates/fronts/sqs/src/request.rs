//! A request after its login: the action, the parameters, and the URLs of queues.

use http::request::Parts;
use http::{Method, header};

use crate::dialect::{Dialect, TARGET};
use crate::is_account;
use crate::operations::sns::certificate_name;
use crate::operations::{ErrorKind, Result, Sqs, SqsError, is_trace_header};
use crate::params::Params;
use crate::tree::{self, Node};

pub(crate) struct Request {
    pub(crate) sqs: Sqs,
    pub(crate) dialect: Dialect,
    pub(crate) action: String,
    pub(crate) user: Option<String>,
    /// The trace that an SDK or a proxy has begun, which the messages of the request continue.
    pub(crate) trace_header: Option<String>,
    root: Node,
    /// The path, if it is that of a queue.
    queue_path: Option<String>,
}

/// Returns whether an HTTP request is in one of Amazon's protocols.
pub(crate) fn is_one(head: &Parts, path: &str) -> bool {
    if head.method == Method::GET && certificate_name(path).is_some_and(|name| name.len() + 1 == path.len()) {
        return true;
    }
    if path != "/" && !path.split('/').nth(1).is_some_and(is_account) {
        return false;
    }
    let has_action = head.uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("Action=")));
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let is_form = content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/x-www-form-urlencoded"));
    match head.method {
        Method::POST => has_action || is_form || Dialect::of(head).is_json(),
        Method::GET => has_action || split(path).0.is_some(),
        _ => false,
    }
}

impl Request {
    pub(crate) fn read(sqs: Sqs, user: Option<&str>, head: &Parts, body: &[u8]) -> Result<Self> {
        let malformed = |kind| move |fault| SqsError::new(kind, format!("The request cannot be parsed: {fault}."));
        let queue_path = Some(head.uri.path()).filter(|path| split(path).0.is_some()).map(str::to_owned);
        let (dialect, action, root) = if let Some(target) = head.headers.get(TARGET) {
            let target = String::from_utf8_lossy(target.as_bytes());
            let action = target.strip_prefix("AmazonSQS.").unwrap_or(&target).to_owned();
            (Dialect::SqsJson, action, tree::of_json(body).map_err(malformed(ErrorKind::SerializationException))?)
        } else {
            let forms = [head.uri.query().unwrap_or_default().as_bytes(), body];
            let root = tree::of_query(&forms).map_err(malformed(ErrorKind::MalformedQueryString))?;
            let params = Params { node: &root, is_json: false };
            let kind = if head.method == Method::GET { ErrorKind::UnknownOperation } else { ErrorKind::MissingAction };
            let action = params.text("Action")?.ok_or_else(|| SqsError { kind, ..SqsError::missing("Action") })?;
            (Dialect::of_query(head, params.text("Version")?, action), action.to_owned(), root)
        };
        let trace = head.headers.get("x-amzn-trace-id").and_then(|value| value.to_str().ok());
        let trace_header = trace.filter(|it| is_trace_header(it)).map(str::to_owned);
        Ok(Self { sqs, dialect, action, user: user.map(str::to_owned), trace_header, root, queue_path })
    }

    /// Returns whether the Query protocol is used at the URL of a queue, which has only the actions about that queue.
    pub(crate) fn is_at_queue(&self) -> bool {
        self.queue_path.is_some() && !self.dialect.is_json()
    }

    pub(crate) fn params(&self) -> Params<'_> {
        Params { node: &self.root, is_json: self.dialect.is_json() }
    }

    /// Returns the name of the request's queue. The host of its URL does not matter, because a cluster has many.
    pub(crate) fn queue(&self) -> Result<&str> {
        let url = self.params().text("QueueUrl")?.or(self.queue_path.as_deref());
        let own = &*self.sqs.account().id;
        match split(url.ok_or_else(|| SqsError::missing("QueueUrl"))?) {
            (Some(account), _) if account != own => {
                let SqsError { kind, text } = SqsError::no_queue();
                Err(SqsError::new(kind, format!("{text} Its URL has the account {account}, but sqs.account is {own}.")))
            }
            (_, name) => Ok(name),
        }
    }

    pub(crate) fn queue_url(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.sqs.issuer.base_url, self.sqs.account().id)
    }
}

/// Returns the account in the URL of a queue, if it has one, and the name.
fn split(url: &str) -> (Option<&str>, &str) {
    let mut segments = url.trim_end_matches('/').rsplit('/');
    let name = segments.next().unwrap_or_default();
    (segments.next().filter(|account| is_account(account)), name)
}
