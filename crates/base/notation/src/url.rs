//! URLs without the parts that may be secrets.

const HIDDEN: &str = "****";

/// Hides the login and the query of a URL, which need not be valid.
pub fn without_login_and_query(url: &str) -> String {
    let (scheme, rest) = split_scheme(url);
    let (address, query) = rest.split_at(rest.find(['?', '#']).unwrap_or(rest.len()));
    // What precedes the question mark may then be the beginning of a password.
    if query.contains('@') {
        return format!("{scheme}{HIDDEN}");
    }
    let shown = match address.rsplit_once('@') {
        Some((_, place)) => format!("{scheme}{HIDDEN}@{place}"),
        None => format!("{scheme}{address}"),
    };
    if query.is_empty() { shown } else { format!("{shown}?{HIDDEN}") }
}

/// Hides the path of a valid URL as well, because many receivers of webhooks have their key there.
pub fn only_server(url: &str) -> String {
    let (server, target) = split_server(url);
    let server = without_login_and_query(server);
    if matches!(target, "" | "/") { server + target } else { format!("{server}/{HIDDEN}") }
}

/// Splits a valid URL behind its host and port.
pub fn split_server(url: &str) -> (&str, &str) {
    let (scheme, rest) = split_scheme(url);
    url.split_at(scheme.len() + rest.find(['/', '?', '#']).unwrap_or(rest.len()))
}

fn split_scheme(url: &str) -> (&str, &str) {
    let behind_name = url.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric());
    let rest = behind_name.strip_prefix("://").unwrap_or(url);
    url.split_at(url.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_and_a_query_are_hidden_however_they_are_written() {
        for (url, shown) in [
            ("https://a.example/keys", "https://a.example/keys"),
            ("http://ann:s/e@c@proxy:3128/p?key=1", "http://****@proxy:3128/p?****"),
            ("ann:secret@proxy", "****@proxy"),
            ("http://ann:sec?ret@proxy", "http://****"),
        ] {
            assert_eq!(without_login_and_query(url), shown);
        }
    }

    #[test]
    fn a_list_has_only_the_server() {
        assert_eq!(only_server("https://token@a.example:1/key?to=a@b"), "https://****@a.example:1/****");
        assert_eq!(only_server("http://a.example?key"), "http://a.example/****");
        assert_eq!(only_server("http://a.example/"), "http://a.example/");
    }
}
