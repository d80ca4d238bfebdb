//! The encodings of access keys. `scripts/access_keys.txt` has the decisions about them.

use bytes::Bytes;
use highwater_metadata::{AccessKey, Command, SetUserMode, User, Verifier, record};
use highwater_types::{FeatureLevel, Timestamp};

use crate::formats::check_list;
use crate::topology::Cluster;

#[test]
fn access_keys_have_the_bytes_of_level_11() {
    let [name, user, id, secret] = ["ci", "ann", "ID", "hidden"].map(String::from);
    let create =
        Command::CreateAccessKey(AccessKey { name, user, id, secret, expires_at: Some(Timestamp::from_ms(7)) });
    let remove = Command::RemoveAccessKey { name: "ci".into() };
    assert!(!format!("{create:?}").contains("hidden"));
    Cluster::at(FeatureLevel::TEN).refuses(create.clone(), "needs feature level 11");

    let (mut cluster, sha256, sha512) = (Cluster::at(FeatureLevel::ELEVEN), Verifier::default(), Verifier::default());
    let user = User { name: "ann".into(), password_id: 1, sha256, sha512, is_admin: true, ..User::default() };
    cluster.run(Command::SetUser { user, mode: SetUserMode::Create, node_secret: "nodes".into() }).unwrap();
    cluster.run(create.clone()).unwrap();
    let image = cluster.image.to_bytes();
    cluster.run(remove.clone()).unwrap();

    let parts = [create.to_bytes(), remove.to_bytes(), image, record::encode(&cluster.records)];
    let fixture = ("level11/access_keys", include_str!("fixtures/level11/access_keys.hex"));
    check_list(fixture, &parts, Clone::clone, |bytes| Ok(Bytes::copy_from_slice(bytes)));
}
