//! Headers on the command line. Queue groups use some of them, and ignore a value that they cannot parse. The user
//! would not notice that, so such values are refused here.

use highwater_broker::queues::check_header;

use crate::key_value::KeyValue;
use crate::position::parse_ms;

/// A header that is added to every record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) name: String,
    pub(crate) value: String,
    /// The name as the user typed it, if queue groups would not recognize it.
    typed: Option<String>,
}

impl Header {
    /// Returns a remark for the user if the name was changed.
    pub(crate) fn remark(&self) -> Option<String> {
        let typed = self.typed.as_ref()?;
        Some(format!("header {typed} is sent as {}, the name that queue groups use", self.name))
    }
}

/// Parses `NAME=VALUE`.
pub(crate) fn parse_header(text: &str) -> Result<Header, String> {
    let KeyValue { key, value } = text.parse().map_err(|_| "it must have the form NAME=VALUE".to_owned())?;
    let known = check_header(&key, &value).map_err(|forms| format!("queue groups use the header {key}: {forms}"))?;
    match known {
        None => Ok(Header { name: key, value, typed: None }),
        Some(name) => {
            if name == "deliver-at"
                && let Some(Err(error)) = parse_ms(value.trim())
            {
                return Err(error.to_string());
            }
            Ok(Header { name: name.to_owned(), value, typed: (key != name).then_some(key) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_queues_could_not_read_is_refused_in_any_letter_case() {
        let read = |text: &str| parse_header(text).map(|header| (header.name, header.value));
        let pair = |name: &str, value: &str| Ok((name.to_owned(), value.to_owned()));
        assert_eq!(read("Trace-Id=soon"), pair("Trace-Id", "soon"));
        assert_eq!(read("delay=5m"), pair("delay", "5m"));
        assert_eq!(read("Delay=5m"), pair("delay", "5m"));
        for text in ["delay=soon", "DELAY=soon", "ttl=1 fortnight", "Priority=high", "deliver-at=noon", "delay="] {
            assert!(read(text).unwrap_err().contains("queue groups use"), "{text}");
        }
        assert_eq!(read("highwater-queue=orders/billing"), pair("highwater-queue", "orders/billing"));
        for text in ["highwater-queue=billing", "highwater-queue=orders/", "highwater-queue=/billing"] {
            assert!(read(text).unwrap_err().contains("TOPIC/GROUP"), "{text}");
        }
        let seconds = read("deliver-at=1769846400").unwrap_err();
        assert!(seconds.contains("1769846400000"), "{seconds}");
        assert_eq!(read("no-value"), Err("it must have the form NAME=VALUE".to_owned()));
    }

    #[test]
    fn a_name_that_was_changed_is_told() {
        assert_eq!(parse_header("delay=5m").unwrap().remark(), None);
        assert!(parse_header("Delay=5m").unwrap().remark().unwrap().contains("Delay is sent as delay"));
    }
}
