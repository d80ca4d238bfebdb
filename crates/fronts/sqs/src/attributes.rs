//! The attributes of messages: their form in requests and answers, their selection, and their checksum.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use md5::{Digest as _, Md5};

use crate::answer::Answer;
use crate::names::Names;
use crate::operations::{Attribute, Attributes, Result, SqsError};
use crate::params::Params;

const LISTS: [Names; 2] =
    [Names::flat("StringListValues", "StringListValue"), Names::flat("BinaryListValues", "BinaryListValue")];

pub(crate) fn read(params: Params<'_>, names: Names) -> Result<Attributes> {
    params.pairs(names)?.into_iter().map(|(name, value)| Ok((name.to_owned(), read_one(name, value)?))).collect()
}

/// Reads an attribute. A type or a value that is missing becomes an empty one, which the service refuses.
fn read_one(name: &str, params: Params<'_>) -> Result<Attribute> {
    let invalid = |fault| SqsError::invalid(format!("Message attribute '{name}' {fault}."));
    let field = |name| params.text(name).map(Option::unwrap_or_default);
    let (text, binary) = (field("StringValue")?, field("BinaryValue")?);
    if !text.is_empty() && !binary.is_empty() {
        return Err(invalid("has multiple values"));
    }
    if !LISTS.into_iter().all(|names| params.list(names).is_ok_and(|list| list.is_empty())) {
        return Err(invalid("has list values, which are not supported"));
    }
    let mut attribute = Attribute { data_type: field("DataType")?.to_owned(), ..Attribute::default() };
    attribute.value = match attribute.is_binary() {
        true => BASE64_STANDARD.decode(binary).map_err(|_| invalid("has a BinaryValue that is not base64"))?.into(),
        false => text.to_owned().into(),
    };
    Ok(attribute)
}

pub(crate) fn write(out: &mut Answer, names: Names, attributes: &Attributes) {
    out.pairs(names, attributes.iter().map(|(name, attribute)| (name.as_str(), attribute)), |out, name, attribute| {
        out.structure(name, |out| {
            match attribute.is_binary() {
                true => out.text("BinaryValue", &BASE64_STANDARD.encode(&attribute.value)),
                false => out.text("StringValue", &String::from_utf8_lossy(&attribute.value)),
            }
            out.text("DataType", &attribute.data_type);
        });
    });
}

/// Returns whether one of `MessageAttributeNames` selects an attribute.
pub(crate) fn selects(pattern: &str, name: &str) -> bool {
    ["All", "*", name].contains(&pattern) || pattern.strip_suffix(".*").is_some_and(|prefix| name.starts_with(prefix))
}

/// Returns the checksum that SDKs verify; `None` without attributes.
pub(crate) fn checksum(attributes: &Attributes) -> Option<[u8; 16]> {
    fn add(hash: &mut Md5, bytes: &[u8]) {
        hash.update(u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes());
        hash.update(bytes);
    }

    let mut hash = (!attributes.is_empty()).then(Md5::new)?;
    for (name, attribute) in attributes {
        add(&mut hash, name.as_bytes());
        add(&mut hash, attribute.data_type.as_bytes());
        hash.update([if attribute.is_binary() { 2 } else { 1 }]);
        add(&mut hash, &attribute.value);
    }
    Some(hash.finalize().into())
}
