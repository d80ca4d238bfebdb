//! Measures one check of a permission: `cargo bench -p highwater-metadata --bench access`.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a benchmark reads the clock and prints")]
#![allow(missing_docs, reason = "a program")]

use std::hint::black_box;
use std::net::IpAddr;
use std::time::Instant;

use highwater_metadata::{Access, MetadataImage, MetadataRecord, User, Verifier};
use highwater_types::{AccessRule, Operation, ResourceKind};

const CHECKS: u32 = 1_000_000;

fn main() {
    for (users, rules) in [(10, 5), (1_000, 5), (1_000, 50)] {
        let mut image = MetadataImage::default();
        for user in 0..users {
            let name = format!("user-{user}");
            for rule in 0..rules {
                let topic = format!("topic-{rule}*");
                let rule = AccessRule::allow(&name, Operation::Read, ResourceKind::Topic, &topic);
                image.replay(&MetadataRecord::RuleAdded(rule));
            }
            let (sha256, sha512) = (Verifier::default(), Verifier::default());
            let user = User { name, password_id: 1, sha256, sha512, is_admin: false, ..User::default() };
            image.replay(&MetadataRecord::UserSet(user));
        }
        let from = Some(IpAddr::from([10, 0, 0, 1]));
        let began = Instant::now();
        let allowed = (0..CHECKS).filter(|_| {
            let access = Access::topic(Operation::Read, black_box("topic-4.orders"));
            image.allows(black_box("user-7"), from, &access)
        });
        assert_eq!(allowed.count(), CHECKS as usize);
        let ns = began.elapsed().as_nanos() / u128::from(CHECKS);
        println!("{users} users with {rules} rules each: {ns} ns for a check");
    }
}
