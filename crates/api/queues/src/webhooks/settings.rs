//! Creates and replaces webhooks, and rotates their secrets.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::login::random;
use highwater_groups::queue::{GroupId, QueueConfig};
use highwater_metadata::{Command, CommandError, MetadataImage, Webhook};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, TopicName};

use super::policy::{check_timeout, longest_timeout_ms};
use crate::QueueService;

const PARALLEL_DEFAULT: u32 = 8;
const TIMEOUT_MS_DEFAULT: u64 = 15_000;
const OVERLAP_MS_DEFAULT: u64 = 24 * 60 * 60 * 1_000;
const OVERLAP_MS_MAX: u64 = 30 * OVERLAP_MS_DEFAULT;
/// The beginning of a secret in the specification Standard Webhooks.
const SECRET_PREFIX: &str = "whsec_";

impl QueueService {
    /// Creates or replaces a webhook, and creates its queue group if that is missing.
    pub async fn set_webhook(&self, request: v1::SetWebhookRequest) -> Result<v1::SetWebhookResponse> {
        let known = self.router.image().webhook(&request.name).cloned();
        if known.is_some() && request.must_be_new {
            return Err(ApiError::invalid(format!("the webhook '{}' already exists", request.name)));
        }
        self.webhook_caller()?.check_url(&request.url).map_err(ApiError::invalid)?;
        let group = GroupId::new(request.group.as_ref().unwrap_or(&request.name));
        let config = match &group {
            Ok(group) => self.queue_config(&request.topic, group).await?,
            Err(_) => None,
        };
        // The controller checks it again. Here it is checked so that a refused webhook leaves no queue group behind.
        let webhook = webhook_of(&request, &self.router.image(), &config.unwrap_or_default())?;
        let (level, what) = webhook.needed_level();
        let group = group?;
        self.require(level, what)?;
        self.create_webhook_queue(&webhook, config.is_none(), request.from_end).await?;
        let queue = self.webhook_queue(&webhook).await?;
        if request.must_be_new && request.from_end && config.is_some() && queue.backlog > 0 {
            return Err(ApiError::invalid(format!(
                "the webhook cannot start at the end, because its queue group '{group}' exists and has a backlog \
                 of {}; delete that group, or name another one",
                queue.backlog
            )));
        }
        self.controller.submit(Command::SetWebhook(webhook.clone())).await?;
        Ok(v1::SetWebhookResponse {
            webhook: Some(self.without_secrets(&webhook)),
            queue: Some(queue),
            is_new: known.is_none(),
            is_group_new: config.is_none(),
            secret: (request.secret.is_none() && known.is_none()).then(|| secret_text(&webhook.secret)),
        })
    }

    /// Replaces the secret of a webhook. Earlier secrets also sign until the end of the overlap.
    pub async fn rotate_webhook_secret(
        &self,
        request: v1::RotateWebhookSecretRequest,
    ) -> Result<v1::RotateWebhookSecretResponse> {
        self.require(FeatureLevel::SEVEN, "the rotation of a secret")?;
        let overlap_ms = request.overlap_ms.unwrap_or(OVERLAP_MS_DEFAULT);
        if overlap_ms > OVERLAP_MS_MAX {
            return Err(ApiError::invalid("the overlap must be at most 30 days"));
        }
        let secret = request.secret.as_deref().map_or_else(|| Ok(new_secret()), parse_secret)?;
        let generated = request.secret.is_none().then(|| secret_text(&secret));
        self.controller.submit(Command::RotateWebhookSecret { name: request.name.clone(), secret, overlap_ms }).await?;
        let webhook = Some(self.without_secrets(&self.webhook(&request.name)?));
        Ok(v1::RotateWebhookSecretResponse { webhook, secret: generated })
    }
}

/// Returns the valid webhook that a request asks for, in a group with these settings.
fn webhook_of(request: &v1::SetWebhookRequest, image: &MetadataImage, config: &QueueConfig) -> Result<Webhook> {
    let known = image.webhook(&request.name);
    let given = request.secret.as_deref().map(parse_secret).transpose()?;
    let secret = given.or_else(|| Some(known?.secret.clone())).unwrap_or_else(new_secret);
    let with_same_secret = known.filter(|known| known.secret == secret);
    let webhook = Webhook {
        name: request.name.clone(),
        topic: TopicName::new(&request.topic)?,
        group: request.group.as_ref().unwrap_or(&request.name).clone(),
        url: request.url.clone(),
        parallel: request.parallel.unwrap_or(PARALLEL_DEFAULT),
        timeout_ms: request.timeout_ms.unwrap_or_else(|| TIMEOUT_MS_DEFAULT.min(longest_timeout_ms(config))),
        headers: headers_of(request, known)?,
        earlier_secrets: with_same_secret.map(|known| known.earlier_secrets.clone()).unwrap_or_default(),
        secret,
    };
    if let Some(reason) = webhook.invalid_in(image) {
        return Err(ApiError::invalid(CommandError::InvalidWebhook { name: webhook.name, reason }.to_string()));
    }
    check_timeout(&webhook, config)?;
    Ok(webhook)
}

/// Stored headers stay unless the request has others, but they never follow the webhook to another server.
fn headers_of(request: &v1::SetWebhookRequest, known: Option<&Webhook>) -> Result<BTreeMap<String, String>> {
    let Some(v1::WebhookHeaders { values }) = &request.headers else {
        return match known.filter(|known| !known.headers.is_empty()) {
            None => Ok(BTreeMap::new()),
            Some(known) if origin(&known.url).eq(origin(&request.url)) => Ok(known.headers.clone()),
            Some(_) => Err(ApiError::invalid(
                "the webhook has secret headers, and the new url has another scheme, host or port; give the headers \
                 again, or remove them",
            )),
        };
    };
    let headers: BTreeMap<_, _> =
        values.iter().map(|(name, value)| (name.to_ascii_lowercase(), value.clone())).collect();
    match headers.len() == values.len() {
        true => Ok(headers),
        false => Err(ApiError::invalid("two headers of the webhook have the same name, apart from its case")),
    }
}

/// Returns the parts of a URL before its path.
fn origin(url: &str) -> impl Iterator<Item = &str> {
    url.split(['/', '?', '#']).take(3)
}

fn new_secret() -> Bytes {
    Bytes::copy_from_slice(&random::<32>())
}

fn secret_text(secret: &[u8]) -> String {
    format!("{SECRET_PREFIX}{}", BASE64_STANDARD.encode(secret))
}

fn parse_secret(text: &str) -> Result<Bytes> {
    let secret = text.strip_prefix(SECRET_PREFIX).and_then(|base64| BASE64_STANDARD.decode(base64).ok());
    let invalid = || ApiError::invalid(format!("secret must be {SECRET_PREFIX} followed by base64"));
    secret.map(Bytes::from).ok_or_else(invalid)
}
