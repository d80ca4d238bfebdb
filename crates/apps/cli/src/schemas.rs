//! The options that name Avro and Protobuf schemas, and what becomes of a record with them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use highwater_client::{Bytes, ReadRecord};
use highwater_schemas::{Decoder, Part, Sources};

use crate::console::remark;
use crate::error::CliError;

/// The most reasons for which records are reported as not decoded.
const REASONS_MAX: usize = 5;

/// Where schemas come from.
#[derive(Clone, Debug, Args)]
pub(crate) struct SchemaArgs {
    /// Show Avro and Protobuf as JSON, with the schemas of this Confluent-compatible registry
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    /// The file with USER:PASSWORD for the registry
    #[arg(long, value_name = "FILE", requires = "schema_registry")]
    schema_login_file: Option<PathBuf>,
    /// The same with an .avsc or .proto file, or a directory of them named ID, TOPIC, TOPIC-value or TOPIC-key
    #[arg(long, value_name = "PATH")]
    schemas: Option<PathBuf>,
}

/// Decodes records, and tells why it does not.
pub(crate) struct Schemas {
    decoder: Decoder,
    reported: BTreeSet<String>,
}

/// The key and the value of a record as JSON, as far as they have a schema.
#[derive(Default)]
pub(crate) struct Decoded {
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
}

impl SchemaArgs {
    pub(crate) fn load(&self) -> Result<Schemas, CliError> {
        let Self { schema_registry: registry, schema_login_file: login_file, schemas: files } = self.clone();
        let decoder = Decoder::new(&Sources { registry, login_file, files }).map_err(CliError::Usage)?;
        Ok(Schemas { decoder, reported: BTreeSet::new() })
    }
}

impl Schemas {
    pub(crate) async fn decode(&mut self, record: Option<&ReadRecord>) -> Decoded {
        let Some(record) = record.filter(|_| self.decoder.is_on()) else { return Decoded::default() };
        let key = Box::pin(self.part(record, Part::Key, record.key.as_ref())).await;
        Decoded { key, value: Box::pin(self.part(record, Part::Value, record.value.as_ref())).await }
    }

    async fn part(&mut self, record: &ReadRecord, part: Part, bytes: Option<&Bytes>) -> Option<String> {
        let header =
            record.headers.iter().rfind(|it| it.name.as_str() == part.header()).and_then(|it| it.value.as_ref());
        let reason = match self.decoder.decode(record.topic.as_str(), part, bytes?, header).await? {
            Ok(decoded) => return Some(decoded.json),
            Err(reason) => reason,
        };
        if self.reported.len() < REASONS_MAX && self.reported.insert(reason.clone()) {
            let (what, reason) =
                (if part == Part::Key { "key" } else { "value" }, reason.replace(char::is_control, " "));
            remark(format_args!(
                "warning: the {what} at {}-{} {} is shown as bytes: {reason}",
                record.topic, record.partition, record.offset
            ));
        }
        None
    }
}
