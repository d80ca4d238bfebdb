//! Policies, as `highwater.v1` has them.

use highwater_proto::v1;
use highwater_routing::topology::{ApplyTo, Policy, Request};

use super::changes::{Changed, change};
use super::json::{table_of, text_of};
use super::unknown;
use crate::{Result, Service};

impl Service {
    pub(crate) async fn list_policies(&self, request: v1::ListPoliciesRequest) -> Result<v1::ListPoliciesResponse> {
        let mut policies = Vec::new();
        for host in self.managed_hosts(request.vhost)? {
            policies.extend(host.policies().iter().map(|it| v1::Policy {
                vhost: host.name().to_owned(),
                name: it.name.clone(),
                operator: it.is_operator,
                pattern: it.pattern.clone(),
                apply_to: it.apply_to.name().to_owned(),
                priority: it.priority,
                definition: text_of(&it.definition),
            }));
        }
        Ok(v1::ListPoliciesResponse { policies })
    }

    pub(crate) async fn set_policy(&self, policy: v1::Policy) -> Result<v1::SetPolicyResponse> {
        let created = self.router.image().topology().policy(&policy.vhost, policy.operator, &policy.name).is_none();
        change(&self.managed_host(&policy.vhost)?, policy_request(policy)?).await?;
        Ok(v1::SetPolicyResponse { created })
    }

    pub(crate) async fn remove_policy(&self, request: v1::RemovePolicyRequest) -> Changed {
        let v1::RemovePolicyRequest { vhost, name, operator: is_operator } = request;
        let absent =
            unknown(format!("no {}policy '{name}' in vhost '{vhost}'", if is_operator { "operator " } else { "" }));
        let done = change(&self.managed_host(&vhost)?, Request::DeletePolicy { vhost, is_operator, name }).await?;
        if done.changed { Ok(done) } else { Err(absent) }
    }
}

pub(super) fn policy_request(policy: v1::Policy) -> Result<Request> {
    let v1::Policy { vhost, name, operator: is_operator, pattern, apply_to, priority, definition } = policy;
    let (apply_to, definition) = (ApplyTo::from_name(&apply_to)?, table_of("settings of the policy", &definition)?);
    Ok(Request::SetPolicy { vhost, policy: Policy { name, is_operator, pattern, apply_to, priority, definition } })
}
