//! The users of the tests about permissions: one for each way to have a permission, or none. The password of each is its
//! name.

use std::net::SocketAddr;

use highwater_client::{AccessRule, Admin, Client, Operation, ResourceKind};

pub(crate) const TOPIC: &str = "orders";
pub(crate) const GROUP: &str = "billing";

/// The users, and whether they may do everything to the topic, the group and the cluster.
pub(crate) const USERS: [(&str, bool); 5] =
    [("admin", true), ("allowed", true), ("prefix", true), ("denied", false), ("no-rule", false)];

async fn admin(address: SocketAddr, login: Option<&str>) -> Admin {
    let builder = Client::builder().servers([address.to_string()]);
    let builder = match login {
        Some(user) => builder.login(user, user),
        None => builder,
    };
    builder.connect().await.unwrap().admin()
}

/// Creates the users and their rules on a server without any. Returns a client of the administrator.
pub(crate) async fn create(address: SocketAddr) -> Admin {
    admin(address, None).await.create_user("admin", "admin").await.unwrap();
    let admin = admin(address, Some("admin")).await;
    for (user, _) in &USERS[1..] {
        admin.create_user(user, user).await.unwrap();
    }
    let everything = |user: &str, topic: &str, group: &str| {
        let things = [
            (ResourceKind::Topic, topic),
            (ResourceKind::Group, group),
            (ResourceKind::TransactionalId, group),
            (ResourceKind::Cluster, "kafka-cluster"),
        ];
        things.map(|(kind, name)| AccessRule::allow(user, Operation::All, kind, name)).to_vec()
    };
    let denials = everything("denied", TOPIC, GROUP).into_iter().map(AccessRule::denied).collect();
    let rules = [
        everything("allowed", TOPIC, GROUP),
        everything("prefix", "ord*", "bil*"),
        everything("denied", TOPIC, GROUP),
        denials,
    ];
    admin.add_rules(rules.concat()).await.unwrap();
    admin
}
