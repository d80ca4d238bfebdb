//! Shows Avro and Protobuf records as JSON, with the schemas of a Confluent-compatible registry or of local files.
//!
//! Never: changes or validates what is stored. Bytes that cannot be decoded stay bytes, with the reason.
//!
//! Bounded: the size of a record, of its JSON and of a schema, their depth, the schemas in memory, and the calls to the
//! registry.

mod avro;
mod decimal;
mod files;
mod frame;
mod json;
mod protobuf;
mod registry;

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use highwater_notation::json::check_depth;

use self::files::Files;
use self::frame::{Frame, SchemaId};
use self::registry::Registry;

/// The largest key or value that is decoded, and the largest that is decoded on an async thread.
const INPUT_BYTES_MAX: usize = 1 << 20;
const INLINE_BYTES_MAX: usize = 16 << 10;

/// A reason, for people.
type Result<T> = std::result::Result<T, String>;

/// Where schemas come from.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The URL of a registry.
    pub registry: Option<String>,
    /// A file with `USER:PASSWORD` for it.
    pub login_file: Option<PathBuf>,
    /// One schema for all values, or a directory of schemas. These take precedence.
    pub files: Option<PathBuf>,
}

/// Decodes records. Cheap to clone; clones share their schemas.
#[derive(Clone, Debug, Default)]
pub struct Decoder {
    files: Option<Arc<Files>>,
    registry: Option<Arc<Registry>>,
}

/// The part of a record that has a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// A key or a value as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// One line.
    pub json: String,
    /// Such as "Avro, schema 7".
    pub origin: String,
}

#[derive(Debug)]
enum Schema {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json,
}

impl Part {
    /// Returns the header that may name the schema, in place of the first bytes.
    pub const fn header(self) -> &'static str {
        match self {
            Self::Key => "__key_schema_id",
            Self::Value => "__value_schema_id",
        }
    }
}

impl Decoder {
    /// Reads the files. The registry is first called when a record names a schema.
    ///
    /// # Errors
    /// When a file cannot be read or is no schema, or the URL is invalid.
    pub fn new(sources: &Sources) -> Result<Self> {
        let registry = sources.registry.as_deref().map(|url| Registry::new(url, sources.login_file.as_deref()));
        let files = sources.files.as_deref().map(Files::read);
        Ok(Self { files: files.transpose()?.map(Arc::new), registry: registry.transpose()?.map(Arc::new) })
    }

    /// Returns whether it has any source of schemas.
    pub const fn is_on(&self) -> bool {
        self.files.is_some() || self.registry.is_some()
    }

    /// Returns a key or a value as JSON, or why it is not decoded; `None` if it has no schema. `header` is the value of
    /// [`Part::header`].
    pub async fn decode(
        &self,
        topic: &str,
        part: Part,
        bytes: &Bytes,
        header: Option<&Bytes>,
    ) -> Option<Result<Decoded>> {
        let frame = Frame::of(bytes, header);
        let file = |id: Option<&SchemaId>| self.files.as_ref()?.find(topic, part, id);
        let mut failure = None;
        if let Some(frame) = frame {
            let schema = match (file(Some(&frame.id)), &self.registry) {
                (Some(found), _) => Ok(found),
                (None, Some(registry)) => {
                    registry.schema(frame.id).await.map(|it| (format!("schema {}", frame.id), it))
                }
                (None, None) => file(None).ok_or_else(|| format!("there is no file for schema {}", frame.id)),
            };
            match async { run(schema?, frame).await }.await {
                Ok(decoded) => return Some(Ok(decoded)),
                Err(reason) => failure = Some(Err(reason)),
            }
        }
        // Plain Avro may begin with the same bytes as a frame.
        let Some(schema) = file(None) else { return failure };
        let plain = run(schema, Frame::plain(bytes.clone())).await;
        if plain.is_ok() { Some(plain) } else { failure.or(Some(plain)) }
    }
}

async fn run((name, schema): (String, Arc<Schema>), frame: Frame) -> Result<Decoded> {
    let bytes = frame.payload.len();
    if bytes > INPUT_BYTES_MAX {
        return Err(format!("it has more than {} MiB", INPUT_BYTES_MAX >> 20));
    }
    let decode = move || {
        let (format, json) = match &*schema {
            Schema::Avro(schema) => ("Avro", schema.decode(&frame.payload)),
            Schema::Protobuf(schema) => ("Protobuf", schema.decode(frame)),
            Schema::Json => ("JSON", json_text(&frame.payload)),
        };
        let origin = format!("{format}, {name}");
        Ok(Decoded { json: json.map_err(|reason| format!("it does not fit {name}: {reason}"))?, origin })
    };
    if bytes <= INLINE_BYTES_MAX {
        decode()
    } else {
        highwater_runtime::blocking(decode).await.map_err(|it| it.to_string())?
    }
}

fn json_text(bytes: &[u8]) -> Result<String> {
    check_depth(bytes)?;
    highwater_json::check(bytes).map_err(|error| error.to_string())?;
    // In JSON, line breaks only occur where a space means the same.
    Ok(String::from_utf8_lossy(bytes).replace(['\n', '\r'], " "))
}
