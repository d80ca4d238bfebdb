//! Reads the login for a source from the properties file of a Kafka client, as Java or librdkafka has it. No error quotes a
//! value.
#![allow(clippy::disallowed_methods, reason = "the files are the user's, and not a node's")]

use std::collections::BTreeMap;
use std::path::Path;

use highwater_client::MirrorLogin;
use highwater_types::text_file;

use crate::console::remark;
use crate::error::CliError;
use crate::input::read_file;

/// The properties that only librdkafka has, in whose files a backslash is an ordinary character.
const LITERAL: [&str; 5] =
    ["sasl.username", "sasl.password", "ssl.ca.location", "ssl.certificate.location", "ssl.key.location"];

pub(super) fn login(path: &Path) -> Result<MirrorLogin, CliError> {
    let refused = |reason: String| CliError::Usage(format!("cannot use {}: {reason}", path.display()));
    let mut properties = parse(&read_file(path, text_file::decode)?);
    let login = take_login(&mut properties).map_err(refused)?;
    // What has no dot may be a piece of a password.
    let unused: Vec<_> = properties.into_keys().filter(|name| name.contains('.')).collect();
    if !unused.is_empty() {
        remark(format_args!("a mirror does not use these properties: {}", unused.join(", ")));
    }
    Ok(login)
}

fn parse(text: &str) -> BTreeMap<String, String> {
    let (mut properties, mut lines) = (BTreeMap::new(), text.lines().map(str::trim_start));
    while let Some(first) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        if let Some((name, value)) = first.split_once('=').filter(|(name, _)| LITERAL.contains(&name.trim())) {
            properties.insert(name.trim().to_owned(), value.trim().to_owned());
            continue;
        }
        let mut line = first.to_owned();
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            line.push_str(lines.next().unwrap_or_default());
        }
        let (name, value) = split_property(&line);
        properties.insert(name.trim().to_owned(), unescaped(value.trim()));
    }
    properties
}

/// As in Java, a name ends at `=`, `:` or a space.
fn split_property(line: &str) -> (&str, &str) {
    let (name, rest) = line.split_at(line.find(['=', ':', ' ', '\t']).unwrap_or(line.len()));
    let rest = rest.trim_start();
    (name, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

/// Returns whether a client that has neither TLS nor a login may have a property of this name.
fn is_of_plain_client(name: &str) -> bool {
    let is_name = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    let is_of_login = ["security", "sasl", "ssl"].iter().any(|word| name.to_ascii_lowercase().contains(word));
    is_name && name.starts_with(char::is_alphabetic) && !is_of_login
}

fn unescaped(text: &str) -> String {
    let (mut plain, mut letters) = (String::new(), text.chars());
    while let Some(letter) = letters.next() {
        plain.extend(match (letter == '\\').then(|| letters.next()) {
            None => Some(letter),
            Some(Some('n')) => Some('\n'),
            Some(Some('u')) => {
                u32::from_str_radix(&letters.by_ref().take(4).collect::<String>(), 16).ok().and_then(char::from_u32)
            }
            Some(other) => other,
        });
    }
    plain
}

/// Returns the options of a JAAS configuration. As in Java, the last one of a name counts.
fn options(mut jaas: &str) -> BTreeMap<String, String> {
    let (mut options, mut name, mut is_value) = (BTreeMap::new(), String::new(), false);
    loop {
        jaas = jaas.trim_start();
        if jaas.is_empty() {
            return options;
        } else if let Some(rest) = after_comment(jaas).or_else(|| jaas.strip_prefix(';')) {
            jaas = rest;
        } else if let Some(rest) = jaas.strip_prefix('=').filter(|_| !is_value) {
            (jaas, is_value) = (rest, true);
        } else if std::mem::take(&mut is_value) {
            options.insert(name.clone(), take_word(&mut jaas, ";"));
        } else {
            name = take_word(&mut jaas, ";=");
        }
    }
}

fn after_comment(jaas: &str) -> Option<&str> {
    let after = |(start, end)| Some(jaas.strip_prefix(start)?.split_once(end).map_or("", |(_, rest)| rest));
    [("/*", "*/"), ("//", "\n")].into_iter().find_map(after)
}

/// Takes a text in quotes, or one up to a space, a separator or a comment.
fn take_word(jaas: &mut &str, separators: &str) -> String {
    let quote = jaas.chars().next().filter(|first| ['"', '\''].contains(first));
    let quotes = usize::from(quote.is_some());
    let (text, mut is_escaped) = (jaas.split_at(quotes).1, false);
    let ends = |letter: char| {
        !std::mem::replace(&mut is_escaped, false) && {
            is_escaped = letter == '\\';
            quote.map_or(separators.contains(letter) || letter.is_whitespace(), |quote| letter == quote)
        }
    };
    let comment = text.find("/*").filter(|_| quote.is_none());
    let (word, rest) = text.split_at(text.find(ends).into_iter().chain(comment).min().unwrap_or(text.len()));
    *jaas = rest.get(quotes..).unwrap_or_default();
    unescaped(word)
}

fn take_login(properties: &mut BTreeMap<String, String>) -> Result<MirrorLogin, String> {
    if !properties.contains_key("security.protocol") && !properties.keys().all(|name| is_of_plain_client(name)) {
        return Err("it has no security.protocol, so nothing in it would be used; give the properties of a Kafka \
                    client, with a line such as security.protocol=SASL_SSL"
            .to_owned());
    }
    let mut take = |names: &[&str]| names.iter().filter_map(|name| properties.remove(*name)).last();
    let protocol = take(&["security.protocol"]).unwrap_or_else(|| "PLAINTEXT".to_owned()).to_ascii_uppercase();
    if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol.as_str()) {
        return Err("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned());
    }
    let mut login = MirrorLogin { tls: protocol.ends_with("SSL"), ..MirrorLogin::default() };
    if protocol.starts_with("SASL") {
        let mut jaas = options(&take(&["sasl.jaas.config"]).unwrap_or_default());
        if jaas.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Err("a mirror cannot log in with a delegation token; give it a user with a password".to_owned());
        }
        login.mechanism =
            take(&["sasl.mechanisms", "sasl.mechanism"]).ok_or("it has no sasl.mechanism")?.to_ascii_uppercase();
        login.user = take(&["sasl.username"]).or_else(|| jaas.remove("username")).unwrap_or_default();
        login.password = take(&["sasl.password"]).or_else(|| jaas.remove("password")).unwrap_or_default();
    }
    if login.tls {
        let algorithm = take(&["ssl.endpoint.identification.algorithm"]);
        login.skip_host_name_check = algorithm.is_some_and(|name| ["", "none"].contains(&name.as_str()));
        let _told_by_the_files = take(&["ssl.truststore.type", "ssl.keystore.type"]);
        let mut pem =
            |texts: &[&str], files: &[&str], read: fn(&str) -> Result<String, String>| match (take(texts), take(files))
            {
                // A value that is continued on several lines has lost their ends.
                (Some(text), _) => Ok(text
                    .replace("-----BEGIN", "\n#BEGIN")
                    .replace("-----END", "\n#END")
                    .replace("-----", "-----\n")
                    .replace('#', "-----")),
                (None, path) => path.map_or(Ok(String::new()), |path| read(&path)),
            };
        login.ca_certificates = pem(
            &["ssl.truststore.certificates", "ssl.ca.pem"],
            &["ssl.truststore.location", "ssl.ca.location"],
            read_ca,
        )?;
        let store = pem(
            &["ssl.keystore.certificate.chain", "ssl.certificate.pem"],
            &["ssl.keystore.location", "ssl.certificate.location"],
            read_pem,
        )?;
        let key = pem(&["ssl.keystore.key", "ssl.key.pem"], &["ssl.key.location"], read_pem)?;
        if key.contains("ENCRYPTED") || store.contains("ENCRYPTED") {
            return Err("the private key is encrypted; decrypt it with 'openssl pkey -in FILE'".to_owned());
        }
        (login.key, login.certificate) = (if key.is_empty() { store.clone() } else { key }, store);
    }
    Ok(login)
}

/// The server checks the certificates too, but it does not know the name of their file.
fn read_ca(path: &str) -> Result<String, String> {
    let text = read_pem(path)?;
    highwater_net::read_authorities(Some(Path::new(path)))
        .map_err(|reason| format!("{path} is no CA certificate, because {reason}; give that of the source"))?;
    Ok(text)
}

fn read_pem(path: &str) -> Result<String, String> {
    let bytes = std::fs::read(path).map(text_file::decode_pem).map_err(|error| format!("{path}: {error}"))?;
    String::from_utf8(bytes).ok().filter(|text| text.contains("-----BEGIN")).ok_or_else(|| {
        format!(
            "{path} is not in PEM; convert a trust store with 'keytool -list -rfc -keystore FILE', and a key store with \
             'keytool -importkeystore -srckeystore FILE -destkeystore key.p12' and 'openssl pkcs12 -nodes -in key.p12'"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_java_and_librdkafka_give_the_same_login() {
        let java = "# a comment\r\nsecurity.protocol : SASL_SSL\r\nsasl.mechanism=PLAIN\r\n\
                    sasl.jaas.config=a.PlainLoginModule required \\\r\n  password=\"x username=y;\" username = ann;\r\n";
        let c = "security.protocol=sasl_ssl\nsasl.mechanisms=plain\nsasl.username=ann\nsasl.password=x username=y;";
        let [java, c] = [java, c].map(|text| take_login(&mut parse(text)).unwrap());
        assert_eq!((java.tls, java.user.as_str(), java.password.as_str()), (true, "ann", "x username=y;"));
        assert_eq!(java, c);
        assert_eq!(parse("sasl.password=a\\n\\\nnext=1")["sasl.password"], "a\\n\\");
    }

    #[test]
    fn comments_and_repeated_options_are_read_as_java_reads_them() {
        let head = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=a.Module required";
        let password = |options| take_login(&mut parse(&format!("{head} {options}"))).map(|login| login.password);
        assert_eq!(password("/* password='old' */ password='/*new*/'; // password=no").unwrap(), "/*new*/");
        assert_eq!(password("password=old password = new==/*x*/;").unwrap(), "new==");
        assert!(password("password=x tokenauth=\"true\";").unwrap_err().contains("delegation token"));
    }

    #[test]
    fn an_unusable_ca_file_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").unwrap();
        let path = file.path().display();
        let error = take_login(&mut parse(&format!("security.protocol=SSL\nssl.ca.location={path}"))).unwrap_err();
        assert!(error.starts_with(&format!("{path} is no CA certificate")), "{error}");
    }

    #[test]
    fn a_login_that_cannot_be_read_does_not_become_plain_text() {
        let has_tls = |text| take_login(&mut parse(text)).map(|login| login.tls);
        for text in
            ["{\"tls\": true}", "KAFKA_SECURITY_PROTOCOL=SSL", "sasl.username=ann", "-----BEGIN CERTIFICATE-----"]
        {
            assert!(has_tls(text).unwrap_err().contains("no security.protocol"), "{text}");
        }
        assert_eq!(has_tls("security.protocol SSL"), Ok(true));
        assert_eq!(has_tls("bootstrap.servers=kafka:9092\nacks=all"), Ok(false));
    }
}
