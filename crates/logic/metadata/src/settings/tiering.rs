//! The settings of a topic that control tiered storage, and Kafka's rules for them.

use super::{Setting, SettingError, SettingValue, TopicSettings, plain};

/// Earlier releases stored any text for these, because they had no effect.
const ONCE_UNUSED: [Setting; 4] = [
    Setting::LocalRetentionBytes,
    Setting::LocalRetentionMs,
    Setting::RemoteLogCopyDisable,
    Setting::RemoteLogDeleteOnDisable,
];
/// Each limit for the disk, with the limit for the whole topic.
const LIMITS: [(Setting, Setting); 2] =
    [(Setting::LocalRetentionMs, Setting::RetentionMs), (Setting::LocalRetentionBytes, Setting::RetentionBytes)];
const ON: SettingValue = SettingValue::Fixed("true");

/// How a topic uses the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// Whether further records are uploaded.
    pub uploads: bool,
    /// How long uploaded records stay on disk, in milliseconds; `None` means for ever.
    pub local_ms: Option<u64>,
    /// How many bytes of a partition stay on disk; `None` means all.
    pub local_bytes: Option<u64>,
}

/// A rule of tiered storage that the settings of a topic break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TieringError {
    #[error("remote.storage.enable=true needs a bucket: set bucket.url on every node")]
    NoBucket,
    /// The topic belongs to the cluster.
    #[error("remote.storage.enable=true is not possible for an internal topic")]
    Internal,
    #[error("remote.storage.enable=true needs cleanup.policy=delete: compacted topics stay on the local disks")]
    Compacted,
    /// The disk would keep more than the topic.
    #[error("{0} must not exceed {1}: lower it, or set it to -2 for the same value")]
    AboveTotal(Setting, Setting),
    /// A limit for the disk cannot be kept without uploads.
    #[error(
        "with remote.log.copy.disable=true, new records cannot leave the disk: set {0} to -2, or to the same as {1}"
    )]
    LocalLimitWithoutUploads(Setting, Setting),
    /// Records would be deleted without consent.
    #[error(
        "turning remote.storage.enable off deletes the topic's records from the bucket: confirm that with \
         remote.log.delete.on.disable=true, or leave it on and stop the uploads with remote.log.copy.disable=true"
    )]
    Unconfirmed,
}

impl Setting {
    /// Parses the value in a record.
    pub(super) fn read_stored(self, text: &str) -> Option<SettingValue> {
        self.read(text).or_else(|| plain(text).filter(|_| ONCE_UNUSED.contains(&self)))
    }
}

impl TopicSettings {
    /// Returns how the topic uses the bucket; `None` if tiered storage is off.
    pub fn tiering(&self) -> Option<Tiering> {
        self.is_on(Setting::RemoteStorageEnable).then(|| {
            let [local_ms, local_bytes] = LIMITS.map(|(local, total)| self.local_limit(local, total));
            Tiering { uploads: !self.is_on(Setting::RemoteLogCopyDisable), local_ms, local_bytes }
        })
    }

    /// Returns whether tiered storage is on, and new records are uploaded.
    pub fn uploads_history(&self) -> bool {
        self.tiering().is_some_and(|tiering| tiering.uploads)
    }

    /// Returns whether a cluster with a bucket can restore the new records of this topic.
    pub fn is_uploaded(&self) -> bool {
        self.uploads_history() || self.is_copied()
    }

    /// Returns whether the records that the topic has in the bucket are to be deleted.
    pub fn deletes_remote(&self) -> bool {
        !self.is_on(Setting::RemoteStorageEnable) && self.is_on(Setting::RemoteLogDeleteOnDisable)
    }

    /// Returns whether a cluster with a bucket keeps a copy of this compacted topic there. Kafka's applications create
    /// such topics for their state, and set nothing that would ask for it.
    pub fn is_copied(&self) -> bool {
        self.is_compacted() && !self.is_on(Setting::RemoteLogCopyDisable)
    }

    /// Returns whether a cluster with a bucket has records of this topic there.
    pub fn uses_bucket(&self) -> bool {
        self.tiering().is_some() || self.is_copied()
    }

    /// Turns tiered storage on, unless the settings say otherwise or rule it out.
    pub(crate) fn tier_by_default(&mut self) {
        if self.is_default(Setting::RemoteStorageEnable) && !self.is_compacted() {
            self.set(Setting::RemoteStorageEnable, ON);
        }
    }

    /// Checks that these settings fit together, and may follow the earlier ones.
    pub(crate) fn check_tiering(&self, before: &Self) -> Result<(), SettingError> {
        let Some(tiering) = self.tiering() else {
            let is_unconfirmed = before.tiering().is_some() && !self.deletes_remote();
            return if is_unconfirmed { Err(TieringError::Unconfirmed.into()) } else { Ok(()) };
        };
        if self.is_compacted() {
            return Err(TieringError::Compacted.into());
        }
        for setting in ONCE_UNUSED {
            setting.parse(&self.get(setting).to_string())?;
        }
        for (local, total) in LIMITS {
            let [on_disk, in_all] =
                [self.local_limit(local, total), self.get(total).limit()].map(|limit| limit.unwrap_or(u64::MAX));
            if on_disk > in_all {
                return Err(TieringError::AboveTotal(local, total).into());
            }
            if on_disk < in_all && !tiering.uploads {
                return Err(TieringError::LocalLimitWithoutUploads(local, total).into());
            }
        }
        Ok(())
    }

    fn is_on(&self, setting: Setting) -> bool {
        self.get(setting) == ON
    }

    fn local_limit(&self, local: Setting, total: Setting) -> Option<u64> {
        match self.get(local) {
            same if same == local.definition().default => self.get(total).limit(),
            own => own.limit(),
        }
    }
}
