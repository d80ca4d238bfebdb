//! Decisions about webhooks.

use bytes::Bytes;
use highwater_types::{FeatureLevel, TopicName};

use super::done;
use super::topics::existing;
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;
use crate::webhook::{WEBHOOKS_MAX, Webhook};

pub(super) fn set(image: &MetadataImage, webhook: &Webhook, context: &Context) -> Result<Decision, CommandError> {
    let (level, what) = webhook.needed_level();
    context.require(image, level, what)?;
    check(image, webhook)?;
    existing(image, &webhook.topic)?;
    done(vec![MetadataRecord::WebhookSet(webhook.clone())])
}

/// Checks a webhook that is new, or replaces one.
pub(super) fn check(image: &MetadataImage, webhook: &Webhook) -> Result<(), CommandError> {
    if let Some(reason) = webhook.invalid_in(image) {
        return Err(CommandError::InvalidWebhook { name: webhook.name.clone(), reason });
    }
    if image.webhooks().filter(|known| known.name != webhook.name).count() >= WEBHOOKS_MAX {
        return Err(CommandError::TooManyWebhooks);
    }
    Ok(())
}

pub(super) fn rotate(
    image: &MetadataImage,
    name: &str,
    secret: &Bytes,
    overlap_ms: u64,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::SEVEN, "the rotation of a secret")?;
    let webhook = image.webhook(name).ok_or_else(|| CommandError::UnknownWebhook { name: name.to_owned() })?;
    set(image, &webhook.rotated(secret, overlap_ms, context.now), context)
}

pub(super) fn remove(image: &MetadataImage, name: &str) -> Result<Decision, CommandError> {
    if image.is_for_endpoint(name) {
        return done(super::subscriptions::endpoint_deletion(image, name));
    }
    done(image.webhooks().filter(|webhook| webhook.name == name).map(removed).collect())
}

/// Returns the records that remove the webhooks of a topic, so that a later topic of the same name is sent nowhere.
pub(super) fn removed_with(image: &MetadataImage, topic: &TopicName) -> impl Iterator<Item = MetadataRecord> {
    image.webhooks().filter(move |webhook| webhook.topic == *topic).map(removed)
}

fn removed(webhook: &Webhook) -> MetadataRecord {
    MetadataRecord::WebhookRemoved { name: webhook.name.clone() }
}
