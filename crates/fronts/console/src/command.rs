//! The command lines that pages show.

use highwater_notation::condition::comparison_text;
use highwater_notation::shown::is_active;
use highwater_proto::v1;

use super::escapes;

const AMAZON: &str = "aws --endpoint-url \"$AWS_ENDPOINT_URL\"";
/// Stands for the account in an ARN.
const ACCOUNT: &str = ":ACCOUNT:";

/// Returns an ARN for [`Command::option_with_arn`]. All regions have the same queues and topics.
pub(super) fn arn(service: &str, name: &str) -> String {
    format!("arn:aws:{service}:us-east-1{ACCOUNT}{name}")
}

/// A command line that can be pasted into a shell.
pub(super) struct Command {
    options: String,
    arguments: Vec<String>,
    verb: String,
}

impl Command {
    pub(super) fn new(verb: &str, arguments: &[&str]) -> Self {
        Self::of_program(&format!("highwater {verb}"), arguments)
    }

    /// Returns a command of Amazon's command line, which would call Amazon without an endpoint.
    pub(super) fn of_amazon(verb: &str) -> Self {
        Self::of_program(&format!("{AMAZON} {verb}"), &[])
    }

    fn of_program(verb: &str, arguments: &[&str]) -> Self {
        Self {
            verb: verb.to_owned(),
            arguments: arguments.iter().map(|&text| text.to_owned()).collect(),
            options: String::new(),
        }
    }

    /// Adds an option unless its value is empty.
    pub(super) fn option(mut self, name: &str, value: &str) -> Self {
        if !value.is_empty() {
            self.options += &format!(" --{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value));
        }
        self
    }

    /// Adds an option whose value may contain an [`arn`]. Only the front of SQS knows the account, so the shell asks it.
    pub(super) fn option_with_arn(mut self, name: &str, value: &str) -> Self {
        let Some((before, after)) = value.split_once(ACCOUNT) else { return self.option(name, value) };
        let account = format!("\"$({AMAZON} sts get-caller-identity --query Account --output text)\"");
        self.options += &format!(" --{name} {}:{account}:{}", quoted(before), quoted(after));
        self
    }

    pub(super) fn number(self, name: &str, value: Option<u32>) -> Self {
        self.option(name, &value.map(|value| value.to_string()).unwrap_or_default())
    }

    pub(super) fn flag(mut self, name: &str, is_set: bool) -> Self {
        if is_set {
            self.options += &format!(" --{name}");
        }
        self
    }

    /// Adds the conditions that a filter for dead letters has on their reason and cause.
    pub(super) fn conditions(self, filter: &v1::DeadFilter) -> Self {
        let reason = match filter.reason.as_str() {
            "" => String::new(),
            pattern if filter.reason_is_pattern => comparison_text("pattern=", pattern),
            text => comparison_text("reason~", text),
        };
        let cause = if filter.cause() == v1::DeathCause::Expired { "cause=expired" } else { "" };
        self.option("where", &reason).option("where", cause)
    }

    /// Returns the line with a filter for a text behind it, unless that is empty.
    pub(super) fn filtered_line(self, text: &str) -> String {
        match escapes::expression(text) {
            _ if text.is_empty() => self.line(),
            None => format!("{} | grep -iF -- {}", self.line(), quoted(text)),
            Some(expression) => format!("{} | grep -iE -- {}", self.line(), quoted(&expression)),
        }
    }

    pub(super) fn line(self) -> String {
        let Self { verb, arguments, options } = self;
        let words: String = arguments.iter().map(|argument| format!(" {}", quoted(argument))).collect();
        match arguments.iter().any(|argument| argument.starts_with('-')) {
            true => format!("{verb}{options} --{words}"),
            false => format!("{verb}{words}{options}"),
        }
    }
}

/// Control characters are replaced, because a terminal acts on them even inside of quotes.
fn quoted(text: &str) -> String {
    let text = text.replace(|letter: char| is_active(letter) && letter != '\n', "\u{fffd}");
    shlex::try_quote(&text).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_users_wrote_stays_one_argument() {
        let line = Command::new("produce", &["t", "-$(id) 'x'"]).option("key", "-k;\x15").option("header", "").line();
        assert_eq!(
            shlex::split(&line).unwrap(),
            ["highwater", "produce", "--key=-k;\u{fffd}", "--", "t", "-$(id) 'x'"]
        );
    }
}
