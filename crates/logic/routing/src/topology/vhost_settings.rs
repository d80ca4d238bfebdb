//! What an operator says about a virtual host, and the type that it gives to queues which name none.

use highwater_types::message;

use super::limits::{TEXT_BYTES_MAX, check_size};
use super::{Change, DeclareQueue, Queue, QueueKind, Topology, failed};
use crate::extensions::QUEUE_TYPE;
use crate::limit::{Limit, Limits};
use crate::refusal::Refusal;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VhostSettings {
    pub description: String,
    pub tags: Vec<String>,
    /// The kind of a durable queue that is declared without `x-queue-type`.
    pub default_kind: QueueKind,
    /// Needs feature level 22.
    pub limits: Limits,
}

message! { VhostSettings { description = 1, tags = 2, default_kind = 3, limits = 4 } }

impl Topology {
    /// Returns the settings of a virtual host; the defaults if it does not exist.
    pub fn vhost_settings(&self, vhost: &str) -> VhostSettings {
        self.vhosts.get(vhost).map(|it| it.settings.clone()).unwrap_or_default()
    }

    /// Gives a declaration without a type the default of its virtual host, as far as its properties allow that type.
    pub fn with_default_kind(&self, vhost: &str, mut declare: DeclareQueue) -> DeclareQueue {
        // Exports of some releases of RabbitMQ have these values for a type that was not given.
        if declare.arguments.get(QUEUE_TYPE).is_some_and(|kind| matches!(kind.as_str(), Some("" | "undefined"))) {
            declare.arguments.remove(QUEUE_TYPE);
        }
        let default = self.vhosts.get(vhost).map(|it| it.settings.default_kind).unwrap_or_default();
        // A program keeps working with the queue that it has declared before the default was set.
        let is_classic = self.queue(vhost, &declare.name).is_some_and(|it| it.options.kind == QueueKind::Classic);
        if default != QueueKind::Classic
            && !is_classic
            && declare.arguments.get(QUEUE_TYPE).is_none()
            && declare.check_replicated(default, "").is_ok()
        {
            declare.arguments.insert(QUEUE_TYPE, default.name().into());
        }
        declare
    }

    pub(super) fn configure_vhost(&self, name: &str, settings: &VhostSettings) -> Result<Option<Change>, Refusal> {
        check_size("description", settings.description.len(), TEXT_BYTES_MAX)?;
        check_size("list of tags", settings.tags.iter().map(|tag| tag.len() + 1).sum(), TEXT_BYTES_MAX)?;
        let current = &self.vhost(name)?.settings;
        // Limits have a command of their own, which may have come in between.
        let settings = VhostSettings { limits: current.limits.clone(), ..settings.clone() };
        Ok((*current != settings).then(|| Change::VhostConfigured { name: name.to_owned(), settings }))
    }

    pub(super) fn check_queue_limit(&self, Queue { vhost, name, .. }: &Queue) -> Result<(), Refusal> {
        let contents = self.vhost(vhost)?;
        match contents.settings.limits.get(&Limit::Queues) {
            Some(max) if contents.queue_count() as u64 >= *max => {
                Err(failed(format!("cannot declare queue '{name}': queue limit in vhost '{vhost}' ({max}) is reached")))
            }
            _ => Ok(()),
        }
    }
}
