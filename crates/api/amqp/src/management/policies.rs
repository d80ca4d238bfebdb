//! Policies, as `highwater.v1` has them.

use highwater_api_core::Result;
use highwater_api_core::error::unknown;
use highwater_proto::v1;
use highwater_routing::topology::{ApplyTo, Policy, Request};

use super::changes::{Changed, change};
use super::json::{table_of, text_of};
use super::{ListRoom, missing};
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

impl AmqpService {
    pub async fn list_policies(&self, request: v1::ListPoliciesRequest) -> Result<v1::ListPoliciesResponse> {
        let hosts = self.managed_hosts(request.vhost)?;
        let policies = self.build_list(&|room| policies_of(&hosts, room)).await?;
        Ok(v1::ListPoliciesResponse { policies })
    }

    pub async fn set_policy(&self, policy: v1::Policy) -> Result<v1::SetPolicyResponse> {
        let created = self.router.image().topology().policy(&policy.vhost, policy.operator, &policy.name).is_none();
        change(&self.managed_host(&policy.vhost)?, policy_request(policy)?).await?;
        Ok(v1::SetPolicyResponse { created })
    }

    pub async fn remove_policy(&self, request: v1::RemovePolicyRequest) -> Changed {
        let v1::RemovePolicyRequest { vhost, name, operator: is_operator } = request;
        let absent =
            unknown(format!("no {}policy '{name}' in vhost '{vhost}'", if is_operator { "operator " } else { "" }));
        let done = change(&self.managed_host(&vhost)?, Request::DeletePolicy { vhost, is_operator, name }).await?;
        if done.changed { Ok(done) } else { Err(absent) }
    }
}

impl VirtualHost {
    /// Returns one policy as a list has it. One that the client may not see counts as missing.
    pub fn find_policy(&self, name: &str, is_operator: bool) -> Result<v1::Policy> {
        let found = self.policies().into_iter().find(|it| it.name == name && it.is_operator == is_operator);
        found.map(|policy| listed(self, &policy)).ok_or_else(|| missing("policy", name, self.name()))
    }
}

pub(super) fn policies_of(hosts: &[VirtualHost], room: &mut ListRoom) -> Result<Vec<v1::Policy>> {
    room.collect(hosts.iter().flat_map(|host| host.policies().into_iter().map(move |policy| listed(host, &policy))))
}

fn listed(host: &VirtualHost, policy: &Policy) -> v1::Policy {
    v1::Policy {
        vhost: host.name().to_owned(),
        name: policy.name.clone(),
        operator: policy.is_operator,
        pattern: policy.pattern.clone(),
        apply_to: policy.apply_to.name().to_owned(),
        priority: policy.priority,
        definition: text_of(&policy.definition),
    }
}

pub(super) fn policy_request(policy: v1::Policy) -> Result<Request> {
    let v1::Policy { vhost, name, operator: is_operator, pattern, apply_to, priority, definition } = policy;
    let apply_to = ApplyTo::from_name(&apply_to)?;
    let definition = table_of("settings of the policy", &definition)?;
    Ok(Request::SetPolicy { vhost, policy: Policy { name, is_operator, pattern, apply_to, priority, definition } })
}
