//! Fetches schemas from a Confluent-compatible registry, and keeps them: an id never changes its schema.
//!
//! Invariant: a registry that is down, or a topic of arbitrary bytes, delays a page by one timeout at most.
#![allow(clippy::disallowed_methods, reason = "the login is in a file of the operator")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_net::{HttpClient, HttpOptions, system_authorities};
use highwater_runtime::blocking;
use highwater_runtime::clock::Clock;
use highwater_types::text_file;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Request, StatusCode, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

use crate::frame::SchemaId;
use crate::{Result, Schema, avro, protobuf};

/// The time for a schema with all that it refers to, and their limits together.
const TIMEOUT: Duration = Duration::from_secs(3);
const TEXT_BYTES_MAX: usize = 1 << 20;
const REFERENCES_MAX: usize = 64;
/// The texts of the schemas in memory. At the limit all are forgotten.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// For this long a failure is remembered, and after so many no further schema is asked for.
const PAUSE: Duration = Duration::from_secs(10);
const FAILURES_MAX: usize = 20;

#[derive(Debug)]
pub(crate) struct Registry {
    url: String,
    login: Option<HeaderValue>,
    /// Made for the first call, because the CA certificates of the system take time and memory.
    connections: OnceCell<HttpClient>,
    known: Mutex<Known>,
    clock: Clock,
}

#[derive(Debug, Default)]
struct Known {
    schemas: BTreeMap<SchemaId, Arc<Schema>>,
    bytes: usize,
    /// The reasons and their times. That without an id concerns the whole registry.
    failures: BTreeMap<Option<SchemaId>, (String, Instant)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i64,
}

/// A reason, and whether it concerns only one schema.
struct Failure(String, bool);

impl Registry {
    pub(crate) fn new(url: &str, login_file: Option<&Path>) -> Result<Self> {
        let uri = url
            .parse::<Uri>()
            .ok()
            .filter(|it| matches!(it.scheme_str(), Some("http" | "https")) && it.query().is_none());
        let authority =
            uri.as_ref().and_then(Uri::authority).ok_or("the registry needs a URL such as http://registry:8081")?;
        if authority.as_str().contains('@') {
            return Err("the URL of the registry has a login; put USER:PASSWORD into a login file instead".to_owned());
        }
        let read = |path: &Path| {
            let text = std::fs::read(path)
                .and_then(text_file::decode)
                .map_err(|it| format!("cannot read {}: {it}", path.display()))?;
            let login = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(text.trim()))).ok();
            let mut login = login
                .filter(|_| text.contains(':'))
                .ok_or_else(|| format!("{} must have USER:PASSWORD", path.display()))?;
            login.set_sensitive(true);
            Ok::<_, String>(login)
        };
        let (url, login) = (url.trim_end_matches('/').to_owned(), login_file.map(read).transpose()?);
        Ok(Self { url, login, connections: OnceCell::new(), known: Mutex::default(), clock: Clock::system() })
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn schema(&self, id: SchemaId) -> Result<Arc<Schema>> {
        if let Some(known) = self.remembered(id) {
            return known;
        }
        let fetched = timeout(TIMEOUT, self.fetch(id)).await;
        let (mut known, late) = (self.known(), || Err(Failure("it did not answer in time".to_owned(), false)));
        match fetched.unwrap_or_else(|_| late()) {
            Ok((schema, bytes)) => {
                if known.bytes > KEPT_BYTES_MAX {
                    *known = Known::default();
                }
                known.bytes += bytes;
                Ok(Arc::clone(known.schemas.entry(id).or_insert(Arc::new(schema))))
            }
            Err(Failure(reason, is_of_schema)) => {
                let what =
                    if is_of_schema { format!("schema {id} of the registry") } else { "the registry".to_owned() };
                let reason = format!("{what} cannot be used: {reason}");
                known.failures.insert(is_of_schema.then_some(id), (reason.clone(), self.clock.instant()));
                Err(reason)
            }
        }
    }

    fn remembered(&self, id: SchemaId) -> Option<Result<Arc<Schema>>> {
        let (mut known, now) = (self.known(), self.clock.instant());
        if let Some(schema) = known.schemas.get(&id) {
            return Some(Ok(Arc::clone(schema)));
        }
        known.failures.retain(|_, (_, at)| now < *at + PAUSE);
        let failure = known.failures.get(&Some(id)).or(known.failures.get(&None)).map(|(reason, _)| reason.clone());
        let is_paused = known.failures.len() >= FAILURES_MAX;
        failure
            .or_else(|| is_paused.then(|| "too many records name schemas that the registry lacks".to_owned()))
            .map(Err)
    }

    /// Returns a schema, and the size of its texts.
    async fn fetch(&self, id: SchemaId) -> std::result::Result<(Schema, usize), Failure> {
        let kind = if matches!(id, SchemaId::Number(_)) { "ids" } else { "guids" };
        let (main, mut texts) = (self.get(&format!("schemas/{kind}/{id}")).await?, Vec::<(String, String)>::new());
        let (format, mut bytes) = (main.schema_type.clone(), main.schema.len());
        // A text is complete once those that it refers to are, which is the order that Avro needs.
        let mut open = vec![(format!("schema-{id}.proto"), main)];
        while let Some((name, mut stored)) = open.pop() {
            let Some(next) = stored.references.as_mut().and_then(Vec::pop) else {
                texts.push((name, stored.schema));
                continue;
            };
            open.push((name, stored));
            if texts.iter().map(|it| &it.0).chain(open.iter().map(|it| &it.0)).all(|name| *name != next.name) {
                let subject = utf8_percent_encode(&next.subject, NON_ALPHANUMERIC);
                let stored = self.get(&format!("subjects/{subject}/versions/{}?deleted=true", next.version)).await?;
                bytes += stored.schema.len();
                open.push((next.name, stored));
            }
            if bytes > TEXT_BYTES_MAX || texts.len() + open.len() > REFERENCES_MAX {
                return Err(Failure(format!("it exceeds 1 MiB or {REFERENCES_MAX} references"), true));
            }
        }
        let parse = move || match format.as_deref() {
            None | Some("AVRO") => avro::Schema::parse(texts.iter().map(|(_, text)| text.as_str())).map(Schema::Avro),
            Some("PROTOBUF") => protobuf::Schema::compile(&format!("schema-{id}.proto"), texts.into_iter().collect())
                .map(Schema::Protobuf),
            Some("JSON") => Ok(Schema::Json),
            Some(_) => Err("it is not Avro, Protobuf or JSON".to_owned()),
        };
        let parsed = blocking(parse).await.unwrap_or_else(|error| Err(error.to_string()));
        parsed.map(|schema| (schema, bytes.max(1 << 10))).map_err(|reason| Failure(reason, true))
    }

    async fn get(&self, path: &str) -> std::result::Result<Stored, Failure> {
        let broken = |error: &(dyn std::error::Error + 'static)| {
            let cause = std::iter::successors(Some(error), |error| (*error).source()).last();
            Failure(cause.map(ToString::to_string).unwrap_or_default(), false)
        };
        let connections = self.connections.get_or_try_init(connections).await.map_err(|error| broken(&*error))?;
        let mut request =
            Request::get(format!("{}/{path}", self.url)).body(Empty::<Bytes>::new()).map_err(|error| broken(&error))?;
        request.headers_mut().extend(self.login.clone().map(|login| (AUTHORIZATION, login)));
        let answer = connections.request(request).await.map_err(|error| broken(&error))?;
        match answer.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Err(Failure("it does not exist".to_owned(), true)),
            StatusCode::UNAUTHORIZED => {
                return Err(Failure("it requires a login file with a valid login".to_owned(), false));
            }
            status => return Err(Failure(format!("the answer has the status {status}"), status.is_client_error())),
        }
        // Escapes make the answer larger than its schema.
        let body = Limited::new(answer.into_body(), 2 * TEXT_BYTES_MAX).collect().await;
        let body = body.map_err(|error| Failure(error.to_string(), true))?.to_bytes();
        highwater_json::read(&body)
            .map_err(|error| Failure(format!("its answer is not that of a registry: {error}"), false))
    }
}

async fn connections() -> std::result::Result<HttpClient, Box<dyn std::error::Error + Send + Sync>> {
    Ok(HttpClient::new(blocking(system_authorities).await?, HttpOptions::default())?)
}
