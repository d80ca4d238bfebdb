//! Checks the settings of the bucket.

use std::time::Duration;

use highwater_bucket::{BucketOptions, Checksum, Location, S3Options, is_endpoint};
use highwater_types::BucketId;

use super::{Check, MIB, TEN_MINUTES, as_usize};
use crate::config::{BucketConfig, ConfigError, raw};

const DAY: Duration = Duration::from_hours(24);

impl Check {
    pub(super) fn bucket(&self, raw: &raw::Bucket, topic: &raw::Topic) -> Result<BucketConfig, ConfigError> {
        if topic.default_remote_storage && raw.url.is_empty() {
            return Err(self.not_allowed("topic.default_remote_storage", "false while bucket.url is empty".to_owned()));
        }
        let endpoint = |text: &str| is_endpoint(text).then(|| text.to_owned());
        let region = |text: &str| highwater_sqs::is_region(text).then(|| text.to_owned());
        let s3 = S3Options {
            endpoint: self.optional(
                "bucket.endpoint",
                &raw.endpoint,
                endpoint,
                "https://HOST:PORT or http://HOST:PORT",
            )?,
            region: self.optional("bucket.region", &raw.region, region, "a region such as eu-west-1")?,
            uses_instance_role: raw.instance_role,
            is_virtual_hosted: raw.virtual_hosted,
            checksum: self.checksum(&raw.checksum)?,
            versions_expire: raw.versions_expire,
        };
        // The bare name of a bucket must not be taken for a directory.
        let needs_s3 = s3 != S3Options::default();
        let location =
            |url: &str| Location::parse(url, s3).filter(|found| !needs_s3 || matches!(found, Location::S3 { .. }));
        let urls = match needs_s3 {
            true => "s3://BUCKET/PREFIX, because bucket.endpoint, bucket.region or another setting for S3 is set",
            false => "s3://BUCKET/PREFIX, or a directory",
        };
        let id = |text: &str| text.parse().ok().map(BucketId::new);
        Ok(BucketConfig {
            location: self.optional("bucket.url", &raw.url, location, urls)?,
            options: BucketOptions {
                interval: self.period("bucket.interval", raw.interval, Duration::from_millis(100)..=DAY)?,
                grace: self.period("bucket.grace", raw.grace, Duration::ZERO..=3_653 * DAY)?,
                stop_timeout: self.period("bucket.stop_timeout", raw.stop_timeout, Duration::ZERO..=TEN_MINUTES)?,
            },
            cache_bytes: as_usize(self.size("bucket.cache_bytes", raw.cache_bytes, 64 * MIB..=1 << 40)?),
            replaces: self.optional(
                "bucket.replaces",
                &raw.replaces,
                id,
                "the id that `highwater cluster health` names",
            )?,
        })
    }

    fn checksum(&self, text: &str) -> Result<Checksum, ConfigError> {
        let known = Checksum::ALL.into_iter().find_map(|(checksum, name)| (name == text).then_some(checksum));
        known.ok_or_else(|| self.not_allowed("bucket.checksum", r#""sha256", "crc64nvme" or "none""#.to_owned()))
    }

    /// Reads a setting that may be empty. The error does not repeat a URL that may contain a key.
    fn optional<T>(
        &self,
        key: &'static str,
        text: &str,
        read: impl FnOnce(&str) -> Option<T>,
        allowed: &str,
    ) -> Result<Option<T>, ConfigError> {
        let refused = || {
            let (value, source_name) = self.setting(key);
            let value = if text.contains(['@', '?']) { "a URL with a login or a query".to_owned() } else { value };
            ConfigError::NotAllowed { key, value, source_name, allowed: format!("empty, or {allowed}") }
        };
        (!text.is_empty()).then(|| read(text).ok_or_else(refused)).transpose()
    }
}
