//! The entries of `XADD`, and their way into a stream or into another topic.

use bytes::Bytes;
use highwater_service::ApiError;
use highwater_service::streams::{Added, IdChoice, NewEntry, NewRecord, OtherTopic, Refused, Stream, Trim};
use highwater_types::RecordId;

use crate::args::{self, Args};
use crate::error::{Error, Result};
use crate::fields;

/// An entry as its client has sent it. Its record depends on the kind of the topic.
pub(super) struct Addition<'a> {
    pub(super) id: IdChoice,
    identity: Option<Bytes>,
    fields: Args<'a>,
}

impl<'a> Addition<'a> {
    /// Reads the id and the fields. `idempotence` is the producer of the entry, with its own id for it if it has one.
    pub(super) fn read(mut args: Args<'a>, idempotence: Option<(&[u8], Option<&[u8]>)>) -> Result<Self> {
        let id = match args.next().ok_or_else(|| Error::arity("xadd"))? {
            b"*" => IdChoice::Nothing {},
            [ms @ .., b'-', b'*'] => IdChoice::Time { ms: args::id_part(ms)? },
            id => IdChoice::All { id: args::id(id)? },
        };
        if idempotence.is_some() && id != (IdChoice::Nothing {}) {
            return Err("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs".into());
        }
        if args.len() == 0 || args.len() % 2 == 1 {
            return Err(Error::arity("xadd"));
        }
        if id == (IdChoice::All { id: RecordId::MIN }) {
            return Err("ERR The ID specified in XADD must be greater than 0-0".into());
        }
        let identity = idempotence.map(|(producer, id)| identity(producer, id, args.clone()));
        Ok(Self { id, identity, fields: args })
    }

    fn into_entry(self) -> NewEntry {
        let (value, header) = fields::encode(self.fields);
        NewEntry { id: self.id, key: self.identity, value, header }
    }

    fn into_record(self, topic: &str) -> Result<NewRecord> {
        if self.id != (IdChoice::Nothing {}) {
            return Err(Error::new(format!("ERR topic '{topic}' is not a stream, so its ids are its offsets; use *")));
        }
        Ok(NewRecord { record: fields::record_of(self.fields)?, idempotency_key: self.identity })
    }
}

/// Returns the key by which a repeated entry is recognized: its producer, and its id or else its fields in any order.
fn identity(producer: &[u8], id: Option<&[u8]>, mut fields: Args<'_>) -> Bytes {
    let mut pairs = Vec::new();
    if id.is_none() {
        while let Some((name, value)) = fields.next().zip(fields.next()) {
            pairs.push([name, value]);
        }
        pairs.sort_unstable();
    }
    let mut key = Vec::new();
    for word in [producer].into_iter().chain(pairs.into_iter().flatten()) {
        key.extend(word.len().to_be_bytes());
        key.extend(word);
    }
    key.extend(id.unwrap_or_default());
    key.into()
}

/// Adds entries in order, and returns the id or the error of each. Without `creates`, a key that does not exist gets none.
pub(super) async fn store(
    stream: &Stream,
    additions: Vec<Addition<'_>>,
    trim: Option<Trim>,
    creates: bool,
) -> Result<Option<Vec<Result<RecordId>>>> {
    let Some(topic) = stream.other_topic().await? else {
        let entries = additions.into_iter().map(Addition::into_entry).collect();
        let outcomes = stream.add(entries, trim, creates).await?;
        return Ok(outcomes.map(|outcomes| outcomes.into_iter().map(id_of).collect()));
    };
    if trim.is_some() {
        return Err(Error::new(format!(
            "ERR topic '{}' is not a stream, so XADD cannot trim it; leave out MAXLEN and MINID, and set its retention",
            topic.name()
        )));
    }
    Ok(Some(store_records(topic, additions).await))
}

async fn store_records(topic: OtherTopic<'_>, additions: Vec<Addition<'_>>) -> Vec<Result<RecordId>> {
    let mut records = Vec::new();
    let mut refusals = Vec::with_capacity(additions.len());
    for addition in additions {
        match addition.into_record(topic.name()) {
            Ok(record) => {
                records.push(record);
                refusals.push(None);
            }
            Err(error) => refusals.push(Some(error)),
        }
    }
    let mut outcomes = topic.add(records).await.into_iter();
    let answer = |refusal: Option<Error>| match refusal {
        Some(error) => Err(error),
        None => Ok(outcomes.next().ok_or("UNKNOWN the entry has no outcome")??),
    };
    refusals.into_iter().map(answer).collect()
}

fn id_of(added: Result<Added, ApiError>) -> Result<RecordId> {
    Err(Error::new(match added? {
        Added::Stored(id) => return Ok(id),
        Added::Refused(Refused::Exhausted) => {
            "ERR The stream has exhausted the last possible ID, unable to add more items"
        }
        Added::Refused(Refused::Forgotten) => {
            "ERR the entry was added before and has been deleted since, so its ID is unknown"
        }
        Added::Refused(_) => "ERR The ID specified in XADD is equal or smaller than the target stream top item",
    }))
}
