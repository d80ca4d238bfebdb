//! The environment variables of RabbitMQ's image, which a node reads if `amqp.read_rabbitmq_variables` is set.

use std::fmt;

use super::Sources;

/// The beginning of their names.
pub(super) const PREFIX: &str = "RABBITMQ_DEFAULT_";
const USER: &str = "RABBITMQ_DEFAULT_USER";
const PASSWORD: &str = "RABBITMQ_DEFAULT_PASS";
const VHOST: &str = "RABBITMQ_DEFAULT_VHOST";

/// A password from the environment. It is not a setting, because settings are printed.
#[derive(Clone)]
pub struct Password(pub(crate) String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(hidden)")
    }
}

fn variable<'a>(sources: &'a Sources, name: &str) -> Option<&'a str> {
    let (_, value) = sources.environment.iter().find(|(found, value)| found == name && !value.is_empty())?;
    Some(value)
}

/// Returns each variable with the setting that it stands for and its value. A later one overrides an earlier one.
pub(super) fn settings(sources: &Sources) -> impl Iterator<Item = (&'static str, &'static str, &str)> {
    let all = [
        // A password without a user must not leave the node open.
        (PASSWORD, "auth.first_user", variable(sources, PASSWORD).and(Some("guest"))),
        (USER, "auth.first_user", variable(sources, USER)),
        (VHOST, "amqp.create_vhost", variable(sources, VHOST)),
    ];
    all.into_iter().filter_map(|(name, key, value)| Some((name, key, value?)))
}

pub(super) fn password(sources: &Sources) -> Option<Password> {
    variable(sources, PASSWORD).map(|password| Password(password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    const ON: (&str, &str) = ("HIGHWATER_AMQP__READ_RABBITMQ_VARIABLES", "true");

    /// Returns the first user, its password and the virtual host.
    fn chosen(variables: &[(&str, &str)]) -> [String; 3] {
        let environment = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let config = Config::load(&Sources { environment, ..Sources::default() }).unwrap();
        assert!(!format!("{config:?}").contains("s3cret"));
        [config.auth.first_user, config.auth.first_password.map(|it| it.0), config.amqp.create_vhost]
            .map(Option::unwrap_or_default)
    }

    #[test]
    fn the_variables_count_only_on_request_and_yield_to_settings() {
        let (user, password, vhost) = ((USER, "007"), (PASSWORD, "s3cret"), (VHOST, "/shop"));
        assert_eq!(chosen(&[user, password, vhost]), ["", "", ""]);
        assert_eq!(chosen(&[ON, user, password, vhost]), ["007", "s3cret", "/shop"]);
        assert_eq!(chosen(&[ON, (USER, ""), password]), ["guest", "s3cret", ""]);
        let (own_user, own_file) =
            (("HIGHWATER_AUTH__FIRST_USER", "own"), ("HIGHWATER_AUTH__FIRST_PASSWORD_FILE", "f"));
        assert_eq!(chosen(&[ON, own_user, own_file, user, password]), ["own", "", ""]);
    }
}
