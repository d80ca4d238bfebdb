//! The subject of a certificate as text, spelled as Java spells it for Kafka (RFC 2253), so that ACLs and mapping rules
//! that were copied from Kafka match.

use std::fmt::Write as _;

use crate::x509::{self, Attribute, Element, Name};

/// The attribute types that have a keyword. All others are written as their object identifier.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns a name as text, such as `CN=billing,O=Example`.
pub(crate) fn text_of(name: &Name<'_>) -> String {
    let parts = name.parts.iter().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(Attribute { id, value }: &Attribute<'_>) -> String {
    let id = id.iter().map(u128::to_string).collect::<Vec<_>>().join(".");
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(decoded(value)) {
        return format!("{keyword}={}", escaped(&text));
    }
    let mut text = format!("{}=#", keyword.unwrap_or(&id));
    for byte in value.encoded {
        let _infallible = write!(text, "{byte:02x}");
    }
    text
}

fn decoded(Element { tag, value, .. }: &Element<'_>) -> Option<String> {
    match *tag {
        x509::UTF8_STRING => String::from_utf8(value.to_vec()).ok(),
        x509::PRINTABLE_STRING | x509::IA5_STRING | x509::TELETEX_STRING | x509::GENERAL_STRING => {
            Some(value.iter().copied().map(char::from).collect())
        }
        x509::BMP_STRING => {
            let (units, []) = value.as_chunks::<2>() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).collect::<Result<_, _>>().ok()
        }
        _ => None,
    }
}

fn escaped(value: &str) -> String {
    let is_blank = |c: char| c == ' ' || c == '\r';
    let inner = value.len() - value.trim_start_matches(is_blank).len()..value.trim_end_matches(is_blank).len();
    let mut text = String::with_capacity(value.len());
    for (at, c) in value.char_indices() {
        match c {
            '\0' => text.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(c) || !inner.contains(&at) => text.extend(['\\', c]),
            _ => text.push(c),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

    use super::*;
    use crate::certificate::Certificate;

    fn subject(attributes: Vec<(DnType, DnValue)>) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        attributes.into_iter().for_each(|(kind, value)| params.distinguished_name.push(kind, value));
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        text_of(&Certificate::parse(certificate.der()).unwrap().0.subject)
    }

    /// The expected texts are those of Java's `X500Principal.getName()`.
    #[test]
    fn a_subject_is_spelled_as_kafka_spells_it() {
        let custom = |id: &[u64]| DnType::CustomDnType(id.to_vec());
        let with_mail = vec![
            (custom(&[0, 9, 2342, 19_200_300, 100, 1, 1]), "u1".into()),
            (DnType::CommonName, "app".into()),
            (custom(&[1, 2, 840, 113_549, 1, 9, 1]), DnValue::Ia5String("a@b.test".try_into().unwrap())),
        ];
        assert_eq!(subject(with_mail), "1.2.840.113549.1.9.1=#16086140622e74657374,CN=app,UID=u1");
        let unusual = vec![
            (DnType::StateOrProvinceName, DnValue::BmpString("Zürich".try_into().unwrap())),
            (custom(&[2, 5, 4, 5]), DnValue::PrintableString("7".try_into().unwrap())),
            (DnType::OrganizationName, " A, B=#1 ".into()),
        ];
        assert_eq!(subject(unusual), r"O=\ A\, B\=\#1\ ,2.5.4.5=#130137,ST=Zürich");
    }
}
