//! `DescribeUserScramCredentials` and `AlterUserScramCredentials`: the users of the cluster, as Kafka's tools manage them.
//!
//! Kafka's users exist as long as they have a password for one of the mechanisms.

use std::collections::BTreeMap;

use highwater_service::login::{Mechanism, ScramCredential};
use tokio::task::coop::consume_budget;

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::{Fault, cluster_refusal};
use super::wire::{Malformed, Writer};

/// The mechanisms with their numbers.
const MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::Sha256), (2, Mechanism::Sha512)];

/// The mechanisms of a user, each with the number of rounds of its hash.
type Credentials = Vec<(i8, i32)>;

pub(super) fn describe(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let users = call.body.nullable_array(|body| {
        let name = body.text()?;
        body.tags()?;
        Ok(name)
    })?;
    call.body.tags()?;
    let checked = context.client.scram_credentials().map_err(cluster_refusal);
    let mut known: BTreeMap<String, Credentials> = BTreeMap::new();
    for (name, mechanism, iterations) in checked.iter().flatten().cloned() {
        let iterations = i32::try_from(iterations).unwrap_or(i32::MAX);
        known.entry(name).or_default().push((number_of(mechanism), iterations));
    }
    // No names, or none at all, request all users.
    let found: Vec<(String, Result<Credentials, Refusal>)> = match users.filter(|users| !users.is_empty()) {
        _ if checked.is_err() => Vec::new(),
        None => known.into_iter().map(|(name, credentials)| (name, Ok(credentials))).collect(),
        Some(users) => {
            users.into_iter().map(|name| (name.clone(), known.remove(&name).ok_or_else(|| nobody(&name)))).collect()
        }
    };
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&checked));
    body.nullable_text(message_of(&checked));
    body.structs(found, |body, (name, credentials)| {
        body.text(&name);
        body.i16(code_of(&credentials));
        body.nullable_text(message_of(&credentials));
        body.structs(credentials.unwrap_or_default(), |body, (mechanism, iterations)| {
            body.i8(mechanism);
            body.i32(iterations);
        });
    });
    body.tags();
    Ok(body)
}

pub(super) async fn alter(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let deletions = call.body.structs(|body| Ok((body.text()?, body.i8()?)))?;
    let changes = call.body.structs(|body| {
        let (name, mechanism, iterations) = (body.text()?, body.i8()?, body.i32()?);
        Ok((name, mechanism, iterations, body.bytes()?, body.bytes()?))
    })?;
    call.body.tags()?;
    let mut results: BTreeMap<String, Result<(), Refusal>> = BTreeMap::new();
    for (name, number) in deletions {
        consume_budget().await;
        let (mechanism, fault) = Fault::split(mechanism_of(number));
        let deleted = context.client.delete_scram_credential(&name, mechanism).await;
        note(&mut results, name, deleted.map_err(|failure| fault.of_cluster(failure)));
    }
    for (name, number, iterations, salt, salted_password) in changes {
        consume_budget().await;
        let iterations = u32::try_from(iterations).unwrap_or(0);
        let credential = |mechanism| ScramCredential { mechanism, iterations, salt, salted_password };
        let (credential, fault) = Fault::split(mechanism_of(number).map(credential));
        let changed = context.client.set_scram_credential(&name, credential).await;
        note(&mut results, name, changed.map_err(|failure| fault.of_cluster(failure)));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (name, result)| {
        body.text(&name);
        body.i16(code_of(&result));
        body.nullable_text(message_of(&result));
    });
    body.tags();
    Ok(body)
}

/// A user has one result, which is the first failure if there is any.
fn note(results: &mut BTreeMap<String, Result<(), Refusal>>, name: String, result: Result<(), Refusal>) {
    let known = results.entry(name).or_insert(Ok(()));
    if known.is_ok() {
        *known = result;
    }
}

fn number_of(mechanism: Mechanism) -> i8 {
    MECHANISMS.iter().find(|(_, known)| *known == mechanism).map_or(0, |(number, _)| *number)
}

fn mechanism_of(number: i8) -> Result<Mechanism, Refusal> {
    let unknown = || Refusal::new(KafkaCode::UNSUPPORTED_SASL_MECHANISM, format!("unknown mechanism {number}"));
    MECHANISMS.iter().find(|(known, _)| *known == number).map(|(_, mechanism)| *mechanism).ok_or_else(unknown)
}

fn nobody(name: &str) -> Refusal {
    Refusal::new(KafkaCode::RESOURCE_NOT_FOUND, format!("there is no user '{name}'"))
}
