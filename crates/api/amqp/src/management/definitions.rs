//! Lists all definitions, and imports many at once.
//!
//! Invariant: nothing changes until every definition of an import has succeeded on a copy of the metadata.

mod accounts;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt as _};
use highwater_api_core::forward::done_in_part;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::{MetadataImage, Reply};
use highwater_proto::v1::{self, ImportDefinitionsRequest, ImportDefinitionsResponse};
use highwater_routing::topology::{DeclareQueue, QueueKind, Request, VhostSettings};
use highwater_types::FeatureLevel;

use self::accounts::Accounts;
use super::ListRoom;
use super::changes::{binding_request, exchange_request};
use super::lists::{bindings_of, exchanges_of, listed, queues_of};
use super::policies::{policies_of, policy_request};
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

/// The changes that are under way together, and share the syncs of the metadata.
const CHANGES_AT_ONCE: usize = 32;

/// A change, with the virtual host that makes it.
type Step = (VirtualHost, Request);

/// The kinds of definitions, of which each needs the ones before it.
#[derive(Clone, Copy)]
enum Stage {
    Vhosts,
    Settings,
    Policies,
    Exchanges,
    Queues,
    Bindings,
}

/// Declares what a file has, and returns the parts that it has left out.
pub type ReadFile = fn(&mut Rehearsal, ImportDefinitionsRequest) -> Result<Vec<v1::SkippedDefinition>>;

/// What a client may see. `vhosts` is empty if it has asked for one.
#[derive(Debug)]
pub struct Definitions {
    pub vhosts: Vec<(String, VhostSettings)>,
    pub policies: Vec<v1::Policy>,
    pub exchanges: Vec<v1::Exchange>,
    pub queues: Vec<v1::NamedQueue>,
    pub bindings: Vec<v1::Binding>,
}

/// An import into a copy of the metadata.
#[derive(Debug)]
pub struct Rehearsal {
    service: AmqpService,
    image: MetadataImage,
    /// The number of definitions that needed no change.
    pub existing: u64,
    /// The changes of each [`Stage`].
    stages: [Vec<Step>; 6],
    accounts: Accounts,
}

impl AmqpService {
    pub async fn definitions(&self, vhost: Option<String>) -> Result<Definitions> {
        let is_whole = vhost.is_none();
        let hosts = self.managed_hosts(vhost)?;
        let described: &[VirtualHost] = if is_whole { hosts.as_slice() } else { &[] };
        // An endpoint has to agree to each subscription, and the file has no webhooks.
        let is_exported =
            |it: &v1::Binding| it.destination_kind != "topic" || !self.router.image().is_for_endpoint(&it.destination);
        let build = |room: &mut ListRoom| -> Result<Definitions> {
            Ok(Definitions {
                bindings: bindings_of(&hosts, &is_exported, room)?,
                vhosts: described.iter().map(|host| (host.name().to_owned(), host.settings())).collect(),
                policies: policies_of(&hosts, room)?,
                exchanges: exchanges_of(&hosts, room)?,
                queues: queues_of(&hosts, listed, room)?,
            })
        };
        self.build_list(&build).await
    }

    pub async fn import_definitions(
        &self,
        request: ImportDefinitionsRequest,
        read: ReadFile,
    ) -> Result<ImportDefinitionsResponse> {
        self.require(FeatureLevel::NINE, "an import of definitions")?;
        request.vhost.as_deref().map(|name| self.managed_host(name)).transpose()?;
        let image = MetadataImage::clone(&self.router.image());
        let validate_only = request.validate_only;
        let mut rehearsal = Rehearsal {
            service: self.clone(),
            image,
            existing: 0,
            stages: Default::default(),
            accounts: Accounts::default(),
        };
        let rehearsed =
            highwater_runtime::blocking(move || read(&mut rehearsal, request).map(|skipped| (skipped, rehearsal)));
        let (skipped, Rehearsal { existing, stages, accounts, .. }) =
            rehearsed.await.map_err(|_| ApiError::shutting_down())??;
        let [virtual_hosts, _, policies, exchanges, queues, bindings] =
            stages.each_ref().map(|steps| steps.len() as u64);
        let [users, permissions, limits] =
            [accounts.users.len(), accounts.permissions.len(), accounts.limits.len()].map(|count| count as u64);
        if !validate_only {
            for steps in stages {
                together(steps, |step| Box::pin(carry_out(step))).await?;
            }
            accounts.carry_out(self).await?;
        }
        Ok(ImportDefinitionsResponse {
            virtual_hosts,
            policies,
            exchanges,
            queues,
            bindings,
            users,
            permissions,
            limits,
            existing,
            skipped,
        })
    }
}

/// Makes the changes of one stage.
fn together<'a, T: Send + 'a>(
    changes: Vec<T>,
    make: impl FnMut(T) -> BoxFuture<'a, Result<()>> + Send + 'a,
) -> BoxFuture<'a, Result<()>> {
    let mut results = stream::iter(changes).map(make).buffer_unordered(CHANGES_AT_ONCE).boxed();
    Box::pin(async move {
        while let Some(result) = results.next().await {
            result.map_err(|cause| done_in_part("repeat the import: some definitions may be created", &cause))?;
        }
        Ok(())
    })
}

/// Makes a change. Waits for the topic of a new queue, so that all queues work when the import is answered.
async fn carry_out((host, request): Step) -> Result<()> {
    if let Reply::Queue { queue, .. } = host.submit(request).await? {
        host.until_led(&queue).await;
    }
    Ok(())
}

impl Rehearsal {
    pub fn vhost(&mut self, name: &str) -> Result<()> {
        self.attempt(Stage::Vhosts, VirtualHost::new(self.service.clone(), name), Request::CreateVhost(name.to_owned()))
    }

    /// Returns whether nothing was declared, not even something that exists.
    pub fn is_empty(&self) -> bool {
        let Accounts { users, limits, permissions } = &self.accounts;
        self.existing == 0
            && self.stages.iter().all(Vec::is_empty)
            && users.len() + limits.len() + permissions.len() == 0
    }

    /// Returns whether the cluster can have policies, and settings of virtual hosts.
    pub fn has_policies(&self) -> bool {
        self.image.feature_level() >= FeatureLevel::SEVENTEEN
    }

    pub fn settings(&self, vhost: &str) -> VhostSettings {
        self.image.topology().vhost_settings(vhost)
    }

    pub fn configure(&mut self, name: &str, settings: VhostSettings) -> Result<()> {
        if settings == self.settings(name) {
            return Ok(());
        }
        self.attempt(Stage::Settings, self.enter(name)?, Request::ConfigureVhost { name: name.to_owned(), settings })
    }

    pub fn policy(&mut self, policy: v1::Policy) -> Result<()> {
        self.attempt(Stage::Policies, self.enter(&policy.vhost)?, policy_request(policy)?)
    }

    pub fn exchange(&mut self, exchange: v1::Exchange) -> Result<()> {
        self.attempt(Stage::Exchanges, self.enter(&exchange.vhost)?, exchange_request(exchange)?)
    }

    /// Returns the kind that follows from the arguments.
    pub fn queue(&mut self, vhost: &str, queue: DeclareQueue) -> Result<Option<QueueKind>> {
        let host = self.enter(vhost)?;
        let request = host.queue_request(self.image.topology(), queue)?;
        let kind = if let Request::DeclareQueue { queue, .. } = &request { Some(queue.options.kind) } else { None };
        self.attempt(Stage::Queues, host, request).map(|()| kind)
    }

    pub fn binding(&mut self, binding: v1::Binding) -> Result<()> {
        self.attempt(Stage::Bindings, self.enter(&binding.vhost)?, binding_request(binding)?)
    }

    pub fn has_exchange(&self, vhost: &str, name: &str) -> bool {
        self.image.topology().exchange(vhost, name).is_some()
    }

    fn enter(&self, vhost: &str) -> Result<VirtualHost> {
        let host = VirtualHost::new(self.service.clone(), vhost);
        host.check_entry()?;
        Ok(host)
    }

    fn attempt(&mut self, stage: Stage, host: VirtualHost, request: Request) -> Result<()> {
        let exists = self.image.topology().decide(&request).is_ok_and(|changes| changes.is_empty());
        host.rehearse(&mut self.image, request.clone())?;
        match self.stages.get_mut(stage as usize).filter(|_| !exists) {
            Some(steps) => steps.push((host, request)),
            None => self.existing += 1,
        }
        Ok(())
    }
}
