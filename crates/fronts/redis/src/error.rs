//! The errors of commands. Programs compare their first word, and some the whole text.

use highwater_service::ApiError;
use highwater_types::ErrorCode;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The most bytes of a client's word that an error repeats.
const QUOTED_BYTES_MAX: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub(crate) text: String,
    /// Set if it comes from the service.
    pub(crate) code: Option<ErrorCode>,
}

impl Error {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), code: None }
    }

    pub(crate) fn syntax() -> Self {
        Self::new("ERR syntax error")
    }

    pub(crate) fn arity(command: &str) -> Self {
        Self::new(format!("ERR wrong number of arguments for '{command}' command"))
    }

    pub(crate) fn no_key() -> Self {
        Self::new("ERR no such key")
    }

    pub(crate) fn subcommand(command: &str, word: &[u8]) -> Self {
        Self::new(format!("ERR unknown subcommand '{}'. Try {} HELP.", quoted(word), command.to_uppercase()))
    }

    pub(crate) fn subcommand_syntax(command: &str, word: &[u8]) -> Self {
        let (word, command) = (quoted(word), command.to_uppercase());
        Self::new(format!("ERR unknown subcommand or wrong number of arguments for '{word}'. Try {command} HELP."))
    }

    /// Returns the refusal of something that Redis has. `what` names it.
    pub(crate) fn unsupported(what: &str) -> Self {
        Self::new(format!(
            "ERR {what}: this server is Highwater, which has streams and channels only; keep other data in Redis"
        ))
    }

    /// Words a share of memory that is used up as Redis does its `maxmemory`.
    pub(crate) fn or_no_memory(error: ApiError) -> Self {
        if error.code == ErrorCode::GroupLimit { Self::new(format!("OOM {error}")) } else { error.into() }
    }

    /// Returns whether the stream or the group of a command does not exist.
    pub(crate) const fn is_missing(&self) -> bool {
        matches!(self.code, Some(ErrorCode::UnknownTopic | ErrorCode::UnknownGroup))
    }

    /// Words that case as most commands do. `context` ends the text.
    pub(crate) fn or_no_group(self, key: &[u8], group: &[u8], context: &str) -> Self {
        match self.is_missing() {
            true => Self::new(format!(
                "NOGROUP No such key '{}' or consumer group '{}'{context}",
                quoted(key),
                quoted(group)
            )),
            false => self,
        }
    }

    /// Words it as the commands do that tell the two apart.
    pub(crate) fn or_missing(self, key: &[u8], group: &[u8], no_key: fn() -> Self) -> Self {
        match self.code {
            Some(ErrorCode::UnknownTopic) => no_key(),
            Some(ErrorCode::UnknownGroup) => {
                Self::new(format!("NOGROUP No such consumer group '{}' for key name '{}'", quoted(group), quoted(key)))
            }
            _ => self,
        }
    }
}

/// Returns a client's word for the text of an error.
pub(crate) fn quoted(word: &[u8]) -> String {
    String::from_utf8_lossy(word.get(..QUOTED_BYTES_MAX).unwrap_or(word)).into_owned()
}

impl From<&str> for Error {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl From<ApiError> for Error {
    fn from(error: ApiError) -> Self {
        let start = match error.code {
            ErrorCode::Unauthenticated => "NOAUTH",
            ErrorCode::PermissionDenied => "NOPERM",
            ErrorCode::TopicExists => "WRONGTYPE Operation against a key holding the wrong kind of value:",
            ErrorCode::DiskFull => "OOM",
            // Some clients repeat a command after TRYAGAIN, so that must mean that nothing was done.
            ErrorCode::OutcomeUnknown | ErrorCode::StorageFailed => "UNKNOWN",
            code if code.is_retryable() => "TRYAGAIN",
            _ => "ERR",
        };
        Self { text: format!("{start} {}", error.message), code: Some(error.code) }
    }
}
