//! Imports a file of definitions.
//!
//! Invariant: nothing changes until every definition of the file has succeeded on a copy of the metadata.

use futures_util::stream::{self, StreamExt as _};
use highwater_metadata::{MetadataImage, Reply};
use highwater_proto::v1;
use highwater_routing::topology::{RESERVED_PREFIX, Request, named};
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicPartition};
use serde_json::{Map, Value};

use super::changes::{binding_request, exchange_request};
use super::export::TOPIC_BINDINGS;
use super::{Fields, SkippedDefinitions};
use crate::forward::done_in_part;
use crate::topology::VirtualHost;
use crate::{ApiError, Result, Service};

const FILE_BYTES_MAX: usize = 8 << 20;
/// The changes that are under way together, and share the syncs of the metadata.
const CHANGES_AT_ONCE: usize = 32;
/// The most faults that an error names, and the most omissions that the log does.
const FAULTS_SHOWN: usize = 8;
const SKIPPED_LOGGED: usize = 100;
const RESERVED: &str = "only a server gives names that begin with 'amq.'; clients declare such queues again when they \
                        connect, and there are no exchanges for logs, events or traces";

/// A change, with the virtual host that makes it.
type Step = (VirtualHost, Request);

/// The import of a file into a copy of the metadata.
struct Rehearsal {
    service: Service,
    image: MetadataImage,
    /// The virtual host that gets everything.
    vhost: Option<String>,
    existing: u64,
    skipped: SkippedDefinitions,
    faults: Vec<ApiError>,
}

impl Service {
    pub(crate) async fn import_definitions(
        &self,
        request: v1::ImportDefinitionsRequest,
    ) -> Result<v1::ImportDefinitionsResponse> {
        let v1::ImportDefinitionsRequest { json, vhost, validate_only } = request;
        self.require(FeatureLevel::NINE, "an import of definitions")?;
        vhost.as_deref().map(|name| self.managed_host(name)).transpose()?;
        if json.len() > FILE_BYTES_MAX {
            return Err(ApiError::invalid(format!("definitions may have {FILE_BYTES_MAX} bytes; split the file")));
        }
        let (service, image) = (self.clone(), MetadataImage::clone(&self.router.image()));
        let rehearsal =
            Rehearsal { service, image, vhost, existing: 0, skipped: Default::default(), faults: Vec::new() };
        let rehearsed = highwater_runtime::blocking(move || rehearsal.run(Fields::parse(&json)?)).await;
        let (stages, report) = rehearsed.map_err(|_| ApiError::shutting_down())??;
        if validate_only {
            return Ok(report);
        }
        for steps in stages {
            let mut results = stream::iter(steps).map(carry_out).buffer_unordered(CHANGES_AT_ONCE).boxed();
            while let Some(result) = results.next().await {
                result.map_err(|cause| done_in_part("repeat the import: some definitions may be created", &cause))?;
            }
        }
        // RabbitMQ's tools do not show the body of a successful answer.
        for v1::SkippedDefinition { what, advice } in report.skipped.iter().take(SKIPPED_LOGGED) {
            tracing::warn!(what, advice, total = report.skipped.len(), "a definition was not imported");
        }
        Ok(report)
    }
}

/// Makes a change. Waits for the topic of a new queue, so that all queues work when the import is answered.
async fn carry_out((host, request): Step) -> Result<()> {
    if let Reply::Queue { queue, .. } = host.submit(request).await?
        && let Some(topic) = queue.topic()
    {
        host.service.until_led(vec![TopicPartition { topic, partition: PartitionId::new(0) }]).await;
    }
    Ok(())
}

impl Rehearsal {
    /// Returns the changes, in stages of which each needs the ones before it, and the result that they will have.
    fn run(mut self, mut file: Fields) -> Result<([Vec<Step>; 4], v1::ImportDefinitionsResponse)> {
        let vhosts = self.section(&mut file, "vhosts", Self::vhost);
        let exchanges = self.section(&mut file, "exchanges", Self::exchange);
        let queues = self.section(&mut file, "queues", Self::queue);
        let mut bindings = self.section(&mut file, "bindings", Self::binding);
        bindings.extend(self.section(&mut file, TOPIC_BINDINGS, Self::binding));
        self.check_faults()?;
        self.skipped.add_vhost(self.vhost.as_deref().unwrap_or_default(), &file);
        self.skipped.add_rest(&file);
        let stages = [vhosts, exchanges, queues, bindings];
        let [virtual_hosts, exchanges, queues, bindings] = stages.each_ref().map(|steps| steps.len() as u64);
        let (existing, skipped) = (self.existing, self.skipped.into_list());
        Ok((stages, v1::ImportDefinitionsResponse { virtual_hosts, exchanges, queues, bindings, existing, skipped }))
    }

    /// Takes a section out of the file, and returns the changes that it needs.
    fn section(
        &mut self,
        file: &mut Fields,
        name: &str,
        read: fn(&mut Self, &Fields) -> Result<Option<Step>>,
    ) -> Vec<Step> {
        let items: Result<Option<Vec<Map<String, Value>>>, _> = serde_json::from_value(file.0.remove(name).into());
        if items.is_err() {
            self.faults.push(ApiError::invalid(format!("'{name}' must be a list of objects")));
        }
        let mut steps = Vec::new();
        for (index, item) in items.into_iter().flatten().flatten().enumerate() {
            let (place, item) = (format!("{name}[{index}]"), Fields(item));
            self.skipped.add_fields(&place, &item);
            match read(self, &item) {
                Ok(step) => steps.extend(step),
                Err(error) => self.faults.push(ApiError::new(error.code, format!("{place}: {error}"))),
            }
        }
        steps
    }

    fn vhost(&mut self, item: &Fields) -> Result<Option<Step>> {
        let name = item.required("name")?;
        self.skipped.add_vhost(name, item);
        match self.vhost {
            Some(_) => Ok(None),
            None => self.attempt(VirtualHost::new(self.service.clone(), name), Request::CreateVhost(name.to_owned())),
        }
    }

    fn exchange(&mut self, item: &Fields) -> Result<Option<Step>> {
        let (host, name) = (self.host_of(item)?, item.required("name")?);
        if name.is_empty() {
            self.existing += 1;
            return Ok(None);
        }
        if self.is_reserved(&host, "exchange", name) {
            return self.skip(&named("exchange", host.name(), name));
        }
        let request = exchange_request(item.exchange(host.name(), name)?)?;
        self.attempt(host, request)
    }

    fn queue(&mut self, item: &Fields) -> Result<Option<Step>> {
        let (host, name) = (self.host_of(item)?, item.required("name")?);
        if self.is_reserved(&host, "queue", name) {
            return self.skip(&named("queue", host.name(), name));
        }
        let request = host.queue_request(item.queue(name)?)?;
        if let (Request::DeclareQueue { queue, .. }, Some(kind)) = (&request, item.text("type")?)
            && kind != queue.options.kind.name()
        {
            self.skipped.add(&format!("type of {queue}"), "only the argument x-queue-type sets the type of a queue");
        }
        self.attempt(host, request)
    }

    fn binding(&mut self, item: &Fields) -> Result<Option<Step>> {
        let (host, source) = (self.host_of(item)?, item.required("source")?);
        let (kind, name) = (item.required("destination_type")?, item.required("destination")?);
        if self.is_reserved(&host, "exchange", source) || self.is_reserved(&host, kind, name) {
            return self.skip(&format!("binding from '{source}' to {}", named(kind, host.name(), name)));
        }
        let [vhost, source, destination_kind, destination] = [host.name(), source, kind, name].map(str::to_owned);
        let binding =
            item.binding(v1::Binding { vhost, source, destination_kind, destination, ..Default::default() })?;
        self.attempt(host, binding_request(binding)?)
    }

    fn host_of(&self, item: &Fields) -> Result<VirtualHost> {
        let unnamed =
            || ApiError::invalid("'vhost' is missing; name one with --vhost, or post to /api/definitions/VHOST");
        let host =
            VirtualHost::new(self.service.clone(), self.vhost.as_deref().or(item.text("vhost")?).ok_or_else(unnamed)?);
        host.check_entry()?;
        Ok(host)
    }

    /// Returns whether a name was given by the exporting server, and cannot be declared.
    fn is_reserved(&self, host: &VirtualHost, kind: &str, name: &str) -> bool {
        let is_built_in = || self.image.topology().exchange(host.name(), name).is_some();
        name.starts_with(RESERVED_PREFIX) && (kind == "queue" || (kind == "exchange" && !is_built_in()))
    }

    fn skip(&mut self, what: &str) -> Result<Option<Step>> {
        self.skipped.add(what, RESERVED);
        Ok(None)
    }

    /// Makes a change in the copy. Returns it, unless its result existed already.
    fn attempt(&mut self, host: VirtualHost, request: Request) -> Result<Option<Step>> {
        let exists = self.image.topology().decide(&request).is_ok_and(|changes| changes.is_empty());
        host.rehearse(&mut self.image, request.clone())?;
        self.existing += u64::from(exists);
        Ok((!exists).then_some((host, request)))
    }

    fn check_faults(&self) -> Result<()> {
        let Some(first) = self.faults.first() else { return Ok(()) };
        let mut text = "nothing was imported; correct or remove these definitions:".to_owned();
        text.extend(self.faults.iter().take(FAULTS_SHOWN).map(|fault| format!("\n  {fault}")));
        if self.faults.len() > FAULTS_SHOWN {
            text.push_str(&format!("\n  and {} more", self.faults.len() - FAULTS_SHOWN));
        }
        Err(if first.code == ErrorCode::PermissionDenied {
            ApiError::new(first.code, text)
        } else {
            ApiError::invalid(text)
        })
    }
}
