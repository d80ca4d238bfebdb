//! Filters of ACLs with principals that no rule can have.

use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{DeleteAclsRequest, DescribeAclsRequest};

use super::harness::{Client, Fixture, text};
use super::permissions::log_in;
use crate::users;

const ANY: i8 = 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_principal_without_a_type_selects_no_rule() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let run = |mut client: Client| {
        log_in(&mut client, "admin");
        for (principal, rules) in [("*", 0), ("allowed", 0), ("", 0), ("User:allowed", 4)] {
            let mut find = DescribeAclsRequest::default().with_resource_name_filter(None).with_host_filter(None);
            [find.resource_type_filter, find.pattern_type_filter, find.operation, find.permission_type] = [ANY; 4];
            let found = client.call(3, &find.with_principal_filter(Some(text(principal))));
            assert_eq!((found.error_code, found.resources.len()), (0, rules), "{principal}");
            let mut all = DeleteAclsFilter::default().with_resource_name_filter(None).with_host_filter(None);
            [all.resource_type_filter, all.pattern_type_filter, all.operation, all.permission_type] = [ANY; 4];
            let filters = vec![all.with_principal_filter(Some(text(principal)))];
            let deleted = client.call(3, &DeleteAclsRequest::default().with_filters(filters)).filter_results.remove(0);
            assert_eq!((deleted.error_code, deleted.matching_acls.len()), (0, rules), "{principal}");
        }
    };
    fixture.client(run).await;
}
