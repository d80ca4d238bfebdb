//! The users for whom certificates stand, by the rules of Kafka's `ssl.principal.mapping.rules`.

use std::str::FromStr;

use regex::Regex;

/// A rule. The first one that fits the name of a certificate's owner gives the name of the user.
#[derive(Clone, Debug)]
pub struct CertificateRule {
    /// Must fit the whole name; `None` fits every name, which is the user then.
    pattern: Option<Regex>,
    replacement: String,
    case: Case,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Same,
    Lower,
    Upper,
}

impl FromStr for CertificateRule {
    type Err = String;

    /// Reads `DEFAULT`, or `RULE:PATTERN/REPLACEMENT/` with `L` or `U` at the end for lower or upper case.
    #[allow(clippy::disallowed_methods, reason = "the expression is a setting of the node")]
    fn from_str(text: &str) -> Result<Self, String> {
        if text == "DEFAULT" {
            return Ok(Self { pattern: None, replacement: String::new(), case: Case::Same });
        }
        let expected =
            || format!("'{text}' is neither DEFAULT nor RULE:PATTERN/REPLACEMENT/, RULE:…/…/L or RULE:…/…/U");
        let rule = text.strip_prefix("RULE:").ok_or_else(expected)?;
        let (rest, case) = rule.rsplit_once('/').ok_or_else(expected)?;
        let (pattern, replacement) = rest.rsplit_once('/').ok_or_else(expected)?;
        let case = match case {
            "" => Case::Same,
            "L" => Case::Lower,
            "U" => Case::Upper,
            _ => return Err(expected()),
        };
        let pattern =
            Regex::new(&format!("^(?:{})$", pattern.replace("\\/", "/"))).map_err(|error| error.to_string())?;
        // `$1x` is the first group before an x, and not a group of the name 1x.
        let numbers = Regex::new(r"\$(\d)").map_err(|error| error.to_string())?;
        let replacement = numbers.replace_all(replacement, "$${$1}").into_owned();
        Ok(Self { pattern: Some(pattern), replacement, case })
    }
}

/// Returns the user for whom a certificate stands, if any.
pub(super) fn user_of(rules: &[CertificateRule], certificate_name: &str) -> Option<String> {
    let user = rules.iter().find_map(|CertificateRule { pattern, replacement, case }| {
        let Some(pattern) = pattern else { return Some(certificate_name.to_owned()) };
        let mut user = String::new();
        pattern.captures(certificate_name)?.expand(replacement, &mut user);
        Some(match case {
            Case::Same => user,
            Case::Lower => user.to_lowercase(),
            Case::Upper => user.to_uppercase(),
        })
    });
    user.filter(|user| !user.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &[&str], name: &str) -> Option<String> {
        user_of(&rules.iter().map(|rule| rule.parse().unwrap()).collect::<Vec<_>>(), name)
    }

    #[test]
    fn the_first_rule_that_fits_gives_the_user() {
        let rules = ["RULE:^CN=([^,]+),OU=Apps.*$/$1/L", "RULE:^CN=(\\w+)$/$1x/U"];
        assert_eq!(user(&rules, "CN=Billing,OU=Apps,O=A/B").as_deref(), Some("billing"));
        assert_eq!(user(&rules, "CN=ann").as_deref(), Some("ANNX"));
        assert_eq!(user(&rules, "CN=ann,O=other"), None);
        assert_eq!(user(&["DEFAULT"], "CN=ann,O=other").as_deref(), Some("CN=ann,O=other"));
        assert_eq!((user(&[], "CN=ann"), user(&["RULE:.*//"], "CN=ann")), (None, None));
    }

    #[test]
    fn other_rules_are_refused() {
        for rule in ["", "default", "RULE:a", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/"] {
            assert!(rule.parse::<CertificateRule>().is_err(), "{rule}");
        }
    }
}
