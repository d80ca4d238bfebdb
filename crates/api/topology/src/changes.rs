//! The way of a change: its checks on this node, the controller, the wait for the other nodes, and the audit.
//!
//! Invariant: an answered change is in the metadata of every node that serves clients. So this node can answer by itself
//! whatever changes nothing, such as the declarations with which most programs begin each connection.

use std::pin::pin;

use futures_util::future::BoxFuture;
use highwater_api_core::ApiError;
use highwater_api_core::matching::Matching;
use highwater_metadata::{Access, Command, Context, Decision, MetadataImage, Reply, decide};
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Binding, Creator, Destination, Request};
use highwater_runtime::step_aside;
use highwater_types::{FeatureLevel, Operation, ResourceKind, TopicId};

use crate::{Declarations, Result, TopologyService};

impl Declarations {
    /// Checks and carries out a request about this virtual host.
    pub fn change(&self, request: Request) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.submit(request).await.map(drop) })
    }

    /// Does the same, and returns the queue of a declaration.
    pub async fn submit(&self, request: Request) -> Result<Reply> {
        self.submit_as(request).await
    }

    /// Does the same for a protocol that has other errors than AMQP.
    pub async fn submit_as<E: From<Refusal> + From<ApiError>>(
        &self,
        request: Request,
    ) -> std::result::Result<Reply, E> {
        self.carry_out(request).await.map(|(reply, _)| reply)
    }

    /// Does the same, and also returns whether there was something to change.
    pub async fn carry_out<E: From<Refusal> + From<ApiError>>(
        &self,
        request: Request,
    ) -> std::result::Result<(Reply, bool), E> {
        // The controller has one queue, in which the changes of other users would wait for all slow ones.
        let holder = self.service.holder().map(|holder| holder.part("policies"));
        let mut turn = Matching::new(&self.service.budgets, holder.as_ref());
        if request.is_slow() && holder.is_some() {
            turn.wait_for_earlier().await;
        }
        let image = self.service.router.image();
        let request = request.by(self.creator());
        let allowed = self.authorize(&image, &request)?;
        let decided = step_aside(request.is_slow(), || image.topology().decide(&request));
        if decided.as_ref().is_ok_and(Vec::is_empty) {
            // The client that made the same change may still wait for the other nodes.
            self.service.controller.until_applied_everywhere().await;
            let Request::DeclareQueue { queue, .. } = &request else { return Ok((Reply::Done, false)) };
            let queue = image.topology().queue(&queue.vhost, &queue.name).cloned();
            return Ok((queue.map_or(Reply::Done, |queue| Reply::Queue { queue, is_new: false }), false));
        }
        let grant = self.service.grant(action_of(&request), &allowed, &|| about(&request));
        let answer = match decided {
            Ok(_) => self.service.commit_topology(request).await,
            Err(refusal) => Ok(Reply::Refused(refusal)),
        };
        if let Ok(Reply::Refused(refusal)) = answer {
            let _recorded = grant.end::<()>(Err(ApiError::invalid(&refusal.text)));
            return Err(refusal.into());
        }
        Ok((grant.end(answer)?, true))
    }

    /// Checks a request as [`Self::submit`] and the controller would, and carries it out only in a copy of the metadata.
    pub fn rehearse(&self, image: &mut MetadataImage, request: Request) -> Result<()> {
        self.authorize(image, &request)?;
        let decision = self.service.rehearse(image, &Command::Topology(request.by(self.creator())))?;
        if let Reply::Refused(refusal) = decision.reply { Err(refusal) } else { Ok(()) }
    }

    /// Returns the user against whose share the client's declarations count.
    pub fn creator(&self) -> Creator {
        Creator(self.service.login().name().map(Into::into))
    }

    /// Checks the permissions of a request, and returns those that the audit records.
    fn authorize(&self, image: &MetadataImage, request: &Request) -> Result<Vec<Access<'static>>> {
        let action = action_of(request);
        let needs = self.needs(image, request);
        self.service.check_contact(action)?;
        needs.iter().try_for_each(|need| self.check_need(action, need))?;
        if let Request::SetBinding { binding, .. } = request {
            self.check_keys(image, action, Operation::Read, (&binding.source, &binding.key), None)?;
        }
        if let Request::SetBinding { binding: Binding { destination: Destination::Queue(name), .. }, .. } = request
            && let Some(queue) = image.topology().queue(&self.name, name)
        {
            queue.check_owner(self.connection)?;
        }
        // The permissions for the group of an attached queue concern what may happen to it later, not this change.
        let accesses = needs.into_iter().map(|need| need.access);
        Ok(accesses.filter(|access| access.resource != ResourceKind::Group).collect())
    }
}

impl TopologyService {
    /// Decides a command as the controller would, and carries it out only in a copy of the metadata.
    pub fn rehearse(&self, image: &mut MetadataImage, command: &Command) -> highwater_api_core::Result<Decision> {
        let context = Context {
            now: self.clock.now(),
            topic_id: TopicId::new(self.clock.unique_id()),
            seed: 0,
            policy: self.controller.policy(),
            levels: Default::default(),
            disks: Default::default(),
            user: self.creator(),
        };
        let decision =
            decide(image, command, &context).map_err(|error| ApiError::new(error.code(), error.to_string()))?;
        decision.records.iter().for_each(|record| image.replay(record));
        Ok(decision)
    }

    /// Has the controller decide a request, and waits until all nodes have its result.
    pub(crate) fn commit_topology(&self, request: Request) -> BoxFuture<'_, highwater_api_core::Result<Reply>> {
        Box::pin(async move {
            let action = action_of(&request);
            let work = async {
                // A controller of an earlier release could not decode the request.
                let (level, what) = request.needed_level();
                if level > FeatureLevel::NINE {
                    self.require(level, what)?;
                }
                if let Request::DeclareQueue { queue, .. } = &request {
                    self.prepare_home(queue).await;
                }
                let reply = self.charged_controller().submit(Command::Topology(request)).await?;
                self.controller.until_applied_everywhere().await;
                Ok(reply)
            };
            self.unless_isolated(action, pin!(work)).await
        })
    }
}

/// Returns the name of a request in the audit.
const fn action_of(request: &Request) -> &'static str {
    match request {
        Request::CreateVhost(_) => "create_virtual_host",
        Request::DeleteVhost(_) => "delete_virtual_host",
        Request::DeclareExchange { .. } => "declare_exchange",
        Request::DeleteExchange { .. } => "delete_exchange",
        Request::DeclareQueue { .. } => "declare_queue",
        Request::DeleteQueues { .. } => "remove_queue",
        Request::SetBinding { is_bound: true, .. } | Request::SetArguments { destination: Some(_), .. } => "bind",
        Request::SetArguments { destination: None, .. } => "alter_exchange",
        Request::SetBinding { is_bound: false, .. } => "unbind",
        Request::SetPolicy { .. } => "set_policy",
        Request::DeletePolicy { .. } => "remove_policy",
        Request::ConfigureVhost { .. } => "configure_virtual_host",
    }
}

/// Returns what a request changes, if that is more than its resource.
fn about(request: &Request) -> String {
    match request {
        Request::CreateVhost(name) | Request::DeleteVhost(name) | Request::ConfigureVhost { name, .. } => {
            format!("vhost:{name}")
        }
        Request::SetPolicy { vhost, policy } => format!("vhost:{vhost} policy:{} {}", policy.name, policy.definition),
        Request::DeletePolicy { vhost, name, .. } => format!("vhost:{vhost} policy:{name}"),
        Request::SetBinding { binding, .. } => binding.to_string(),
        Request::SetArguments { values, .. } => values.iter().map(|(name, _)| name).collect::<Vec<_>>().join(","),
        _ => String::new(),
    }
}
