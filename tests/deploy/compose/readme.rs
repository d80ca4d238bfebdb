//! Runs the commands of the sections of `deploy/README.md` about failovers and logins, exactly as they are on the page.
//!
//! Needs Docker and docker-compose; without them, the tests print SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree")]

use std::process::{Command, Stdio};

use highwater_tests::cluster::ports;
use highwater_tests::compose::{PORT_VARIABLES, available, root};
use highwater_tests::skip;

/// Returns the commands of the first `console` block after this heading.
pub(super) fn commands<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let lines = page.lines().skip_while(|line| !line.starts_with(heading));
    let block = lines.skip_while(|line| *line != "```console").skip(1);
    block.take_while(|line| *line != "```").collect()
}

/// The tests build the same image and write to the same directory. For nextest, a test group does the same as this lock.
static ONE_AT_A_TIME: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// Removes everything that the commands created, however they ended.
struct Project(String);

impl Drop for Project {
    fn drop(&mut self) {
        let mut down = Command::new("docker-compose");
        down.args(["down", "-v", "--remove-orphans", "--timeout", "5"]).current_dir(root().join("deploy"));
        let _ = down.env("COMPOSE_PROJECT_NAME", &self.0).output();
        for file in ["read.txt", "e-mail.txt", "inventory.txt", "invoice.txt"] {
            let _ = std::fs::remove_file(root().join("deploy").join(file));
        }
    }
}

#[test]
fn no_record_is_lost_when_a_partition_leader_is_killed() {
    follow("### Kill a partition leader", "every record, once, in order");
}

#[test]
fn no_group_misses_a_record_when_its_coordinator_is_killed() {
    follow("### Kill a group coordinator", "every group saw every order, one of them again");
}

#[test]
fn certificates_and_logins_need_one_more_file() {
    follow("## With certificates and logins", "coffee");
}

/// Runs the commands of a section, which print `proof` if everything worked.
fn follow(heading: &str, proof: &str) {
    let path = root().join("deploy/README.md");
    let page = std::fs::read_to_string(&path).expect("the page");
    let commands = commands(&page, heading);
    assert!(commands.len() > 5, "the section's commands were not found: {commands:?}");
    assert!(commands.iter().any(|line| line.contains(proof)), "the section does not check its result: {commands:?}");
    if let Err(why) = available() {
        skip(&format!("'{heading}' of deploy/README.md"), why);
        return;
    }
    let _one_at_a_time = ONE_AT_A_TIME.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let project = Project(format!("highwater-readme-{}", std::process::id()));
    let mut shell = Command::new("bash");
    shell
        .args(["-euxo", "pipefail", "-c", &commands.join("\n")])
        .current_dir(path.parent().unwrap_or(root()))
        .stdin(Stdio::null());
    // A unique project name and free ports; the commands themselves are unchanged.
    shell.env("COMPOSE_PROJECT_NAME", &project.0).env("HIGHWATER_BINARY", highwater_tests::binary::highwater_binary());
    for name in PORT_VARIABLES {
        shell.env(name, ports::free().to_string());
    }
    let output = shell.output().expect("bash runs");
    let (out, log) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && out.contains(proof), "{}\n{out}\n{log}", output.status);
}
