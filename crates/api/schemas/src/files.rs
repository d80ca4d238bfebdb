//! Schemas in local files: one for all values, or a directory with `ID`, `TOPIC-value`, `TOPIC-key` and `TOPIC` as the names
//! of `.avsc` and `.proto` files.
#![allow(clippy::disallowed_methods, reason = "these are the operator's files, which are read once at the start")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use highwater_types::text_file;

use crate::frame::SchemaId;
use crate::{Part, Result, Schema, avro, protobuf};

/// The most levels of directories in which imports are found.
const LEVELS_MAX: usize = 8;

/// The schemas with the names of their files, by these names without the extension. That of a single file is empty.
#[derive(Debug)]
pub(crate) struct Files(BTreeMap<String, (String, Arc<Schema>)>);

impl Files {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let only = path.file_name().filter(|_| !path.is_dir()).map(|name| name.to_string_lossy().into_owned());
        let mut texts = BTreeMap::new();
        match &only {
            Some(name) => add_with_imports(path.parent().unwrap_or(path), name, &mut texts)?,
            None => add_directory(path, "", &mut texts)?,
        }
        let avro_types = texts.values().filter_map(|text| Some((avro::name_of(text)?, text.as_str()))).collect();
        let mut schemas = BTreeMap::new();
        for (name, text) in
            texts.iter().filter(|(name, _)| only.as_ref().map_or(!name.contains('/'), |only| only == *name))
        {
            let (stem, schema) = match name.rsplit_once('.') {
                Some((stem, "proto")) => {
                    (stem, protobuf::Schema::compile(name, only_protobuf(&texts)).map(Schema::Protobuf))
                }
                Some((stem, "avsc")) => (stem, avro::Schema::parse_among(text, &avro_types).map(Schema::Avro)),
                _ => {
                    return Err(format!(
                        "{} is neither a directory nor a file that ends in .avsc or .proto",
                        path.display()
                    ));
                }
            };
            let schema = Arc::new(schema.map_err(|reason| format!("{name} is not a valid schema: {reason}"))?);
            if schemas.insert(if only.is_some() { "" } else { stem }.to_owned(), (name.clone(), schema)).is_some() {
                return Err(format!("{} has both {stem}.avsc and {stem}.proto; remove one", path.display()));
            }
        }
        if schemas.is_empty() {
            return Err(format!("{} has no .avsc or .proto file", path.display()));
        }
        if schemas.values().all(|(_, schema)| matches!(&**schema, Schema::Protobuf(file) if !file.has_message())) {
            return Err(format!("{} declares no message; name the file with the type of the records", path.display()));
        }
        Ok(Self(schemas))
    }

    /// Returns the schema with an id, or without one that of a topic.
    pub(crate) fn find(&self, topic: &str, part: Part, id: Option<&SchemaId>) -> Option<(String, Arc<Schema>)> {
        let names = match (id, part) {
            (Some(id), _) => vec![id.to_string()],
            (None, Part::Key) => vec![format!("{topic}-key")],
            (None, Part::Value) => vec![format!("{topic}-value"), topic.to_owned(), String::new()],
        };
        names.iter().find_map(|name| self.0.get(name)).cloned()
    }
}

fn only_protobuf(texts: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    texts.iter().filter(|(name, _)| name.ends_with(".proto")).map(|(name, text)| (name.clone(), text.clone())).collect()
}

fn text_of(path: &Path) -> Result<String> {
    std::fs::read(path).and_then(text_file::decode).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Reads a file, and those beside it that it may import. The rest of its directory could be anything.
fn add_with_imports(directory: &Path, name: &str, texts: &mut BTreeMap<String, String>) -> Result<()> {
    let text = text_of(&directory.join(name))?;
    let imports: Vec<String> = text.split(['"', '\'']).filter(|it| it.ends_with(".proto")).map(str::to_owned).collect();
    texts.insert(name.to_owned(), text);
    for import in imports {
        if !texts.contains_key(&import) && !import.contains("..") && directory.join(&import).is_file() {
            add_with_imports(directory, &import, texts)?;
        }
    }
    Ok(())
}

fn add_directory(directory: &Path, prefix: &str, texts: &mut BTreeMap<String, String>) -> Result<()> {
    let failed = |error: std::io::Error| format!("cannot read {}: {error}", directory.display());
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // A volume of Kubernetes has every file a second time in a hidden directory.
        if name.starts_with('.') {
            continue;
        }
        if path.is_dir() && prefix.matches('/').count() < LEVELS_MAX {
            add_directory(&path, &format!("{prefix}{name}/"), texts)?;
        } else if name.ends_with(".avsc") || name.ends_with(".proto") {
            texts.insert(format!("{prefix}{name}"), text_of(&path)?);
        }
    }
    Ok(())
}
