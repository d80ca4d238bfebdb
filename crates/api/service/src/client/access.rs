//! The operations that manage rules, quotas and hashed passwords. Those for requests of `highwater.v1` only convert.

use futures_util::future::BoxFuture;
use highwater_api_core::audit::Grant;
use highwater_api_core::login::{Mechanism, ScramCredential};
use highwater_api_core::permissions::{Needs, RuleFilter, rules};
use highwater_api_core::quotas;
use highwater_api_core::quotas::{LimitChange, Quota};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::{AccessRule, QuotaEntity};

use super::Client;
use crate::{Decoded, Result};

impl Client {
    /// Returns whether the cluster has users. Every client can tell, because without any it needs no password.
    pub fn has_users(&self) -> bool {
        self.0.has_users()
    }

    /// Returns the selected rules, sorted by user.
    pub fn find_rules(&self, filter: Decoded<RuleFilter>) -> Result<Vec<AccessRule>> {
        let grant = self.0.authorize_request("list_rules", &v1::ListRulesRequest {})?;
        grant.end(filter.map(|filter| self.0.rules(&filter)))
    }

    /// Lists all rules.
    pub fn list_rules(&self, _: v1::ListRulesRequest) -> BoxFuture<'_, Result<v1::ListRulesResponse>> {
        Box::pin(async move {
            let rules = self.find_rules(Ok(RuleFilter::default()))?;
            Ok(v1::ListRulesResponse {
                rules: rules.into_iter().map(rules::to_wire).collect(),
                permissions: self.0.amqp().permission_patterns(),
            })
        })
    }

    /// Adds rules. If one of them is invalid, none is added.
    pub fn add_access_rules(&self, added: Decoded<Vec<AccessRule>>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let about = || rules::listed(added.as_deref().unwrap_or_default());
            let grant = self.authorize_like("add_rules", &v1::AddRulesRequest::default(), &about)?;
            grant.end(async { self.0.add_rules(added?).await }.await)
        })
    }

    /// Does the same for a request of `highwater.v1`.
    pub fn add_rules(&self, request: v1::AddRulesRequest) -> BoxFuture<'_, Result<v1::AddRulesResponse>> {
        Box::pin(async move {
            self.add_access_rules(rules::from_wire(request.rules)).await?;
            Ok(v1::AddRulesResponse {})
        })
    }

    /// Removes the selected rules, and returns them.
    pub fn remove_selected_rules(&self, filter: Decoded<RuleFilter>) -> BoxFuture<'_, Result<Vec<AccessRule>>> {
        Box::pin(async move {
            let about = || "rules by a filter".to_owned();
            let grant = self.authorize_like("remove_rules", &v1::RemoveRulesRequest::default(), &about)?;
            let removed = async {
                let selected = self.0.rules(&filter?);
                self.0.remove_access_rules(selected.clone()).await?;
                Ok(selected)
            };
            grant.end(removed.await)
        })
    }

    /// Returns all quotas, sorted by client.
    pub fn quotas(&self) -> Result<Vec<Quota>> {
        self.0.authorize_request("list_quotas", &v1::ListQuotasRequest {})?.end(Ok(self.0.quotas()))
    }

    /// Does the same for a request of `highwater.v1`.
    pub fn list_quotas(&self, _: v1::ListQuotasRequest) -> BoxFuture<'_, Result<v1::ListQuotasResponse>> {
        Box::pin(async move {
            Ok(v1::ListQuotasResponse { quotas: self.quotas()?.into_iter().map(Quota::into_wire).collect() })
        })
    }

    /// Changes some limits of clients, and leaves the others. If a limit does not fit these clients, none is changed.
    pub fn change_quota(
        &self,
        entity: QuotaEntity,
        changes: Decoded<Vec<LimitChange>>,
        is_validate_only: bool,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let action = if is_validate_only { "validate_alter_quota" } else { "alter_quota" };
            let request = v1::AlterQuotaRequest { entity: Some(quotas::wire_entity(&entity)), ..Default::default() };
            let grant = self.0.authorize_request(action, &request)?;
            grant.end(match changes {
                Ok(changes) if !is_validate_only => self.0.change_quota(entity, changes).await,
                checked => checked.map(drop),
            })
        })
    }

    /// Does the same for a request of `highwater.v1`.
    pub fn alter_quota(&self, request: v1::AlterQuotaRequest) -> BoxFuture<'_, Result<v1::AlterQuotaResponse>> {
        Box::pin(async move {
            let v1::AlterQuotaRequest { entity, set, unset } = request;
            let set = set.into_iter().map(|(name, limit)| (name, Some(limit)));
            let changes = set.chain(unset.into_iter().map(|name| (name, None)));
            let changes = changes.map(|(name, limit)| Ok((quotas::kind_of(&name)?, limit))).collect();
            self.change_quota(quotas::entity_of(entity), changes, false).await?;
            Ok(v1::AlterQuotaResponse {})
        })
    }

    /// Returns the mechanisms of each user, with the number of rounds of the hash.
    pub fn scram_credentials(&self) -> Result<Vec<(String, Mechanism, u32)>> {
        self.0.check("scram_credentials", &Access::accounts())?;
        Ok(self.0.scram_credentials())
    }

    /// Sets the password of a user for one mechanism, and creates the user if there is none.
    pub fn set_scram_credential<'a>(
        &'a self,
        user: &'a str,
        credential: Decoded<ScramCredential>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let grant = self.authorize_password("set_scram_credential", user)?;
            grant.end(async { self.0.set_scram_credential(user, credential?).await }.await)
        })
    }

    /// Deletes the password of a user for one mechanism, and the user with the last one.
    pub fn delete_scram_credential<'a>(
        &'a self,
        user: &'a str,
        mechanism: Decoded<Mechanism>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let grant = self.authorize_password("delete_scram_credential", user)?;
            grant.end(async { self.0.delete_scram_credential(user, mechanism?).await }.await)
        })
    }

    fn authorize_password(&self, action: &'static str, user: &str) -> Result<Grant<'_>> {
        self.0.authorize_request(action, &v1::SetPasswordRequest { name: user.to_owned(), ..Default::default() })
    }

    /// Checks the permissions that the table has for this kind of request.
    fn authorize_like(&self, action: &'static str, like: &dyn Needs, about: &dyn Fn() -> String) -> Result<Grant<'_>> {
        self.0.authorize(action, &like.needs(), about)
    }
}
