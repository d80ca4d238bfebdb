//! The checks of a published message's attributes, which SNS words differently from SQS.

use crate::operations::checks::{NAME_BYTES_MAX, check_attribute};
use crate::operations::{Attribute, ErrorKind, Result, SqsError};

pub(super) const ARRAY: &str = "String.Array";

pub(crate) fn refusal(text: String) -> SqsError {
    SqsError::new(ErrorKind::ParameterValueInvalid, text)
}

pub(super) fn check(name: &str, attribute: &Attribute) -> Result<()> {
    match name_fault(name).or_else(|| value_fault(name, attribute)) {
        Some(text) => Err(refusal(text)),
        None => check_attribute(name, attribute).map_err(|error| refusal(error.text)),
    }
}

fn name_fault(name: &str) -> Option<String> {
    let text = match name.chars().find(|it| !it.is_alphanumeric() && !"_-.".contains(*it)).map(u32::from) {
        _ if name.len() > NAME_BYTES_MAX => "Length of message attribute name must be less than 256 bytes.",
        Some(found) => {
            return Some(format!(
                "Invalid non-alphanumeric character '#x{found:X}' was found in the message attribute name. Can only include \
                 alphanumeric characters, hyphens, underscores, or dots."
            ));
        }
        None if name.starts_with('.') => "Invalid message attribute name starting with character '.' was found.",
        None if name.ends_with('.') => "Invalid message attribute name ending with character '.' was found.",
        None if name.contains("..") => "Message attribute name can not have successive '.' character.",
        None => return None,
    };
    Some(text.to_owned())
}

fn value_fault(name: &str, attribute: &Attribute) -> Option<String> {
    let (Attribute { data_type, value }, base) = (attribute, attribute.base_type());
    let is_array = || highwater_json::read::<Vec<serde_json::Value>>(value).is_ok();
    let fault = if !["String", "Number", "Binary"].contains(&base) || data_type.strip_suffix('.') == Some(base) {
        "has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and String"
            .to_owned()
    } else if value.is_empty() {
        format!("must contain non-empty message attribute value for message attribute type '{data_type}'")
    } else if data_type == ARRAY && !is_array() {
        format!("of type '{ARRAY}' must be a JSON array")
    } else {
        return None;
    };
    Some(format!("The message attribute '{name}' {fault}."))
}
