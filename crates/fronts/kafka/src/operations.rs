//! The operations that a client may perform on a resource, which some answers report on request.

use highwater_types::ResourceKind;
use highwater_types::access::CLUSTER_NAME;

use super::context::Context;

/// The value when the operations were not requested.
const NOT_REQUESTED: i32 = i32::MIN;

/// Returns one bit for each operation that the client may perform.
fn allowed(resource: ResourceKind, name: &str, context: &Context) -> i32 {
    let operations = context.client.allowed_operations(resource, name);
    operations.iter().fold(0, |bits, operation| bits | 1 << operation.number())
}

/// Returns the operations on the cluster if the client requested them.
pub(super) fn of_cluster(is_requested: bool, context: &Context) -> i32 {
    if is_requested { allowed(ResourceKind::Cluster, CLUSTER_NAME, context) } else { NOT_REQUESTED }
}

/// Returns the operations on a topic if the client requested them.
pub(super) fn of_topic(is_requested: bool, name: &str, context: &Context) -> i32 {
    if is_requested { allowed(ResourceKind::Topic, name, context) } else { NOT_REQUESTED }
}

/// Returns the operations on a group if the client requested them.
pub(super) fn of_group(is_requested: bool, name: &str, context: &Context) -> i32 {
    if is_requested { allowed(ResourceKind::Group, name, context) } else { NOT_REQUESTED }
}
