//! Permissions: what the client of a request may do, for every protocol. The rules are in the cluster's metadata.
//!
//! Owns: the check of each access, and the end of operations whose login or permission is withdrawn. `needs` lists what
//! each request of `highwater.v1` needs.
//!
//! Never: says whether a thing exists that the client may not see.
//!
//! Invariant: a request that another node has forwarded was checked there.

mod needs;
pub mod rules;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::MutexGuard;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_metadata::{Access, MetadataImage};
use highwater_types::{ErrorCode, Operation, ResourceKind};

pub use self::needs::Needs;
pub(crate) use self::needs::is_change;
pub use self::rules::RuleFilter;
use crate::audit::Grant;
use crate::error::{ApiError, Cause, MESSAGE_BYTES_MAX, Result, shorten};
use crate::login::{Login, Proof, withdrawn};
use crate::{Service, locked};

impl Service {
    /// Returns whether the client may do something.
    pub fn may(&self, access: &Access<'_>) -> bool {
        self.may_in(&self.router.image(), access) && self.tampering(access).is_none()
    }

    /// Returns whether the client sees a group in lists. A user who may see the cluster sees them all.
    pub fn sees_group(&self, group: &str) -> bool {
        self.may(&Access::cluster(Operation::Describe)) || self.may(&Access::group(Operation::Describe, group))
    }

    fn may_in(&self, image: &MetadataImage, access: &Access<'_>) -> bool {
        let Login::User { name, by } = self.login() else { return true };
        image.permits(name, matches!(by, Proof::External(_)), self.address(), access)
    }

    /// Returns those operations on a resource that the client may do.
    pub fn allowed_operations(&self, resource: ResourceKind, name: &str) -> Vec<Operation> {
        let access = |operation| Access::new(operation, resource, name);
        let may = |operation: &Operation| self.may(&access(*operation));
        resource.operations().iter().copied().filter(may).collect()
    }

    /// Checks one permission of an operation that the audit records only if it is refused. `action` names the operation.
    pub fn check(&self, action: &'static str, access: &Access<'_>) -> Result<()> {
        self.check_about(action, access, &String::new)
    }

    pub fn check_about(&self, action: &'static str, access: &Access<'_>, about: &dyn Fn() -> String) -> Result<()> {
        self.check_contact(action)?;
        let image = self.router.image();
        // A client may outlive its login, such as one that follows a topic for hours.
        if !self.has_valid_login(&image) {
            return Err(self.lost_login());
        }
        if self.may_in(&image, access) {
            return self.check_tampering(action, access, about);
        }
        let missing = self.missing_for(access);
        self.audit_refusal(action, &missing, about);
        Err(self.denied(&missing))
    }

    /// Checks all permissions of an operation. If it changes something, the audit records it with the outcome that
    /// [`Grant::end`] gets. `about` returns what is to change, if that is more than the resource.
    pub fn authorize(
        &self,
        action: &'static str,
        needs: &[Access<'_>],
        about: &dyn Fn() -> String,
    ) -> Result<Grant<'_>> {
        self.check_contact(action)?;
        needs.iter().try_for_each(|access| self.check_about(action, access, about))?;
        Ok(self.grant(action, needs, about))
    }

    /// Does the same for a request of `highwater.v1`.
    pub fn authorize_request(&self, action: &'static str, request: &dyn Needs) -> Result<Grant<'_>> {
        self.authorize(action, &request.needs(), &|| request.about())
    }

    /// Checks the permissions of a request that needs them for as long as it lasts; see [`Service::while_allowed`].
    pub fn hold(&self, action: &'static str, request: &dyn Needs) -> Result<()> {
        request.needs().iter().try_for_each(|access| self.hold_access(action, access))
    }

    /// Does the same for one permission.
    pub fn hold_access(&self, action: &'static str, access: &Access<'_>) -> Result<()> {
        self.check(action, access)?;
        if let Login::User { .. } = self.login()
            && self.in_use().insert(access.clone().into_owned())
            // A withdrawal between the check and the note would otherwise be seen by nobody.
            && !self.may(access)
        {
            return Err(self.denied(&self.missing_for(access)));
        }
        Ok(())
    }

    fn in_use(&self) -> MutexGuard<'_, BTreeSet<Access<'static>>> {
        locked(&self.request.in_use)
    }

    /// Runs work until it ends, or until the login or a permission that the request holds is withdrawn, or the node is cut
    /// off from its cluster and can no longer learn of that. After a freeze, the work rests until the node has learnt of it.
    pub async fn while_allowed<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = pin!(work);
        let mut withdrawal = None::<BoxFuture<'_, ApiError>>;
        std::future::poll_fn(|context| {
            // Most calls end without waiting, and need not watch the metadata. Once they do, the withdrawal comes first,
            // so that a busy stream cannot outrun it.
            if withdrawal.is_none() {
                if let done @ Poll::Ready(_) = work.as_mut().poll(context) {
                    return done;
                }
                return withdrawal.insert(self.until_disallowed()).as_mut().poll(context).map(Err);
            }
            // In this order, because the gate opens after the withdrawal has arrived.
            let is_held = self.client_gate.poll_open(context).is_pending();
            match withdrawal.as_mut().map(|withdrawal| withdrawal.as_mut().poll(context)) {
                Some(Poll::Ready(error)) => Poll::Ready(Err(error)),
                _ if is_held => Poll::Pending,
                _ => work.as_mut().poll(context),
            }
        })
        .await
        .map_err(|error| self.located(error))
    }

    fn until_disallowed(&self) -> BoxFuture<'_, ApiError> {
        Box::pin(async move {
            tokio::select! {
                biased;
                error = self.until_withdrawn() => error,
                error = self.until_isolated() => error,
            }
        })
    }

    /// Resolves when the client's login, or a permission that the request holds, is no longer valid. Returns the error
    /// that ends the request.
    pub fn until_withdrawn(&self) -> BoxFuture<'_, ApiError> {
        Box::pin(async move {
            let refused = |image: &MetadataImage| {
                self.in_use()
                    .iter()
                    .find(|access| !self.may_in(image, access))
                    .map(|access| self.denied(&self.missing_for(access)))
            };
            let is_over = |image: &MetadataImage| !self.has_valid_login(image) || refused(image).is_some();
            let mut renewals = self.request.session.renewals();
            loop {
                // Without an end, the login ends only by a change of the cluster's metadata.
                let end = self.request.session.with_newest_login(|login| self.lifetime(login));
                tokio::select! {
                biased;
                Ok(()) = renewals.changed() => {}
                _expired = tokio::time::timeout(end.unwrap_or(Duration::MAX), self.router.until(is_over)) => break,
                }
            }
            let image = self.router.image();
            refused(&image).filter(|_| self.has_valid_login(&image)).unwrap_or_else(|| self.lost_login())
        })
    }

    /// Returns whether the client's login, or the one with which it was renewed, is still valid.
    pub fn has_valid_login(&self, image: &MetadataImage) -> bool {
        self.request.session.with_newest_login(|login| self.is_valid(login, image))
    }

    fn lost_login(&self) -> ApiError {
        self.request.has_lost_login.store(true, Ordering::Relaxed);
        match self.login() {
            Login::User { by: Proof::Token(_) | Proof::External(Some(_)), .. } => {
                withdrawn().because(Cause::TokenEnded)
            }
            _ => withdrawn(),
        }
    }

    /// Returns the permission that the client lacks for a refused access. For an attached queue, it may concern another name.
    fn missing_for(&self, access: &Access<'_>) -> Access<'static> {
        let user = self.login().name().unwrap_or_default();
        let image = self.router.image();
        // Only a user who may see an attached queue learns what its topic is.
        let sees_it = self.may_in(&image, &Access { operation: Operation::Describe, ..access.clone() });
        let of_topic = image.access_to_records(access).filter(|of_topic| sees_it && !self.may_in(&image, of_topic));
        let of_queue = image.denial_of_queue(user, self.address(), access);
        of_topic.as_ref().or(of_queue.as_ref()).unwrap_or(access).clone().into_owned()
    }

    /// Returns the error for something that the client may not do, which is the same whether the thing exists or not.
    fn denied(&self, access: &Access<'_>) -> ApiError {
        let user = self.login().name().unwrap_or_default();
        let Access { operation, resource, is_prefix, .. } = access;
        let mut name = access.shown_name().into_owned();
        shorten(&mut name, MESSAGE_BYTES_MAX / 2);
        let name = highwater_notation::shown::printable(&name);
        let thing = match (resource, is_prefix) {
            (ResourceKind::Cluster, _) => "the cluster".to_owned(),
            (_, true) => format!("all of '{resource}:{name}*'"),
            (_, false) => format!("{resource} '{name}'"),
        };
        let message = match operation {
            // Producers ask for this first. It follows from the permission to write somewhere.
            Operation::IdempotentWrite => format!("user '{user}' may not write to any topic"),
            _ => format!("user '{user}' has no permission '{operation}' for {thing}"),
        };
        ApiError::new(ErrorCode::PermissionDenied, message)
    }
}
