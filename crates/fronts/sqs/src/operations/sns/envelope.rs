//! The JSON around a message of SNS, with its signature.

use serde_json::Value as Json;

use super::signer::Signer;
use crate::operations::Result;

/// The fields that a signature covers, as far as an envelope has them, in this order.
const SIGNED: [&str; 8] = ["Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"];

/// The part that all subscriptions share, without the closing brace.
#[derive(Debug)]
pub(super) struct Envelope {
    open: String,
    certificate_name: Option<String>,
}

impl Envelope {
    /// Leaves out the fields that are null.
    pub(super) fn unsigned<'a>(fields: impl IntoIterator<Item = (&'a str, Json)>) -> Self {
        let object: Json = fields.into_iter().filter(|(_, value)| !value.is_null()).collect();
        // JSON allows these two characters as they are, and the body of an SQS message does not.
        let mut open = object.to_string().replace('\u{FFFE}', "\\ufffe").replace('\u{FFFF}', "\\uffff");
        open.pop();
        Self { open, certificate_name: None }
    }

    pub(super) fn signed(mut fields: Vec<(&str, Json)>, signer: &Signer, version: &str) -> Result<Self> {
        let value = |name| fields.iter().find(|(known, _)| *known == name)?.1.as_str();
        let lines = SIGNED.into_iter().filter_map(|name| Some([name, "\n", value(name)?, "\n"]));
        let signature = signer.sign(version, &lines.flatten().collect::<String>())?;
        fields.extend([("SignatureVersion", version.into()), ("Signature", signature.into())]);
        Ok(Self { certificate_name: Some(signer.certificate_name.clone()), ..Self::unsigned(fields) })
    }

    /// Returns the text for a receiver that reaches the cluster at `base_url`, and can end this subscription.
    pub(super) fn to_text(&self, base_url: &str, subscription_arn: Option<&str>) -> String {
        let urls = [
            ("SigningCertURL", self.certificate_name.as_ref().map(|name| format!("{base_url}/{name}"))),
            (
                "UnsubscribeURL",
                subscription_arn.map(|arn| format!("{base_url}/?Action=Unsubscribe&SubscriptionArn={arn}")),
            ),
        ];
        let members = urls.into_iter().filter_map(|(name, url)| Some(format!(",\"{name}\":{}", Json::from(url?))));
        [self.open.as_str(), &members.collect::<String>(), "}"].concat()
    }
}

/// Returns a time as envelopes have it.
pub(super) fn time(at: highwater_types::Timestamp) -> Json {
    format!("{:.3}", jiff::Timestamp::from_millisecond(at.as_ms()).unwrap_or_default()).into()
}
