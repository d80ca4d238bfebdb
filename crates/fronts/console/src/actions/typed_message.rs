//! A message as the fields of a form have it.

use highwater_proto::v1;
use highwater_web::message::parse_header;
use highwater_web::problem::Result;

use crate::command::Command;

pub(crate) struct TypedMessage<'a> {
    pub(crate) key: &'a str,
    pub(crate) value: &'a str,
    /// One on each line.
    pub(crate) headers: &'a str,
}

impl TypedMessage<'_> {
    /// Browsers send every line break as two bytes.
    pub(crate) fn value(&self) -> String {
        self.value.replace("\r\n", "\n")
    }

    fn headers(&self) -> impl Iterator<Item = &str> {
        self.headers.lines().map(str::trim).filter(|line| !line.is_empty())
    }

    /// Adds the key and the headers to a command line.
    pub(crate) fn with_options(&self, command: Command) -> Command {
        self.headers().fold(command.option("key", self.key), |command, header| command.option("header", header))
    }

    pub(crate) fn record(&self) -> Result<v1::Record> {
        let key = (!self.key.is_empty()).then(|| self.key.to_owned().into());
        let headers = self.headers().map(parse_header).collect::<Result<_>>()?;
        Ok(v1::Record { key, value: Some(self.value().into()), headers, ..Default::default() })
    }
}
