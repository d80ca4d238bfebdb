//! Profiles: which cluster a command reaches, and how it prints its result.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use highwater_tests::Outcome;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{BINARY, Fixture, refused, silent_address};

/// The folder with the configuration of a user.
struct User(TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("highwater/profiles.toml")
    }

    /// Runs a subcommand as this user.
    fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Outcome {
        let mut command = Command::new(BINARY);
        command.args(arguments).env("XDG_CONFIG_HOME", self.0.path());
        for name in ["HIGHWATER_SERVER", "HIGHWATER_OUTPUT", "HIGHWATER_PROFILE"] {
            command.env_remove(name);
        }
        let output = command.envs(variables.iter().copied()).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        Outcome { code: output.status.code(), stdout: output.stdout, stderr }
    }
}

#[test]
fn a_profile_says_where_the_cluster_is() {
    let (fixture, user) = (Fixture::new(), User::new());
    fixture.topic("orders");
    let (here, nowhere) = (fixture.node.address(), silent_address());
    user.run(&["profile", "create", "prod", "--server", here, "-o", "json"], &[]).ok();
    user.run(&["profile", "create", "gone", "--server", nowhere], &[]).ok();
    assert_eq!(std::fs::metadata(user.file()).unwrap().permissions().mode() & 0o777, 0o600);

    let listed = |arguments: &[&str], variables: &[(&str, &str)]| {
        let outcome = user.run(&[&["topic", "list"], arguments].concat(), variables);
        (outcome.code, String::from_utf8(outcome.stdout).unwrap())
    };
    assert!(listed(&["--profile", "prod"], &[]).1.starts_with(r#"[{"topic":"orders""#), "for one call");
    user.run(&["profile", "use", "gone"], &[]).ok();
    assert_eq!(listed(&[], &[]).0, Some(4), "the current profile counts");
    assert!(listed(&[], &[("HIGHWATER_SERVER", here)]).1.starts_with("TOPIC "), "a variable counts more");
    assert_eq!(listed(&["--profile", "gone"], &[("HIGHWATER_SERVER", here)]).0, Some(4), "and an option most");
    assert_eq!(listed(&["--server", here, "-o", "json"], &[("HIGHWATER_PROFILE", "gone")]).0, Some(0));
    assert_eq!(user.run(&["health", "--profile", "prod"], &[]).ok().text(), json_line(here));

    let rows: Value = serde_json::from_str(user.run(&["profile", "ls", "-o", "json"], &[]).ok().text()).unwrap();
    let gone = json!({"name": "gone", "current": true, "server": [nowhere], "output": null});
    assert_eq!((&rows[0], &rows[1]["name"], &rows[1]["current"]), (&gone, &json!("prod"), &json!(false)));
    refused(&user.run(&["profile", "delete", "gone"], &[]), 2, &["gone", "--yes"]);
    user.run(&["profile", "rm", "gone", "-y"], &[]).ok();
    refused(&user.run(&["profile", "show"], &[]), 3, &["no profile is current"]);
}

fn json_line(server: &str) -> String {
    format!("{}\n", json!({"server": server, "serving": true}))
}

#[test]
fn what_is_wrong_with_a_profile_is_said_by_name() {
    let user = User::new();
    let server = ["--server", silent_address()];
    user.run(&[&["profile", "create", "prod"], &server[..]].concat(), &[]).ok();
    refused(&user.run(&[&["profile", "create", "prod"], &server[..]].concat(), &[]), 2, &["prod", "--force"]);
    refused(&user.run(&["profile", "create", "x", "--server", "localhost"], &[]), 2, &["localhost", "HOST:PORT"]);
    refused(&user.run(&["profile", "use", "prd"], &[]), 3, &["prd", "did you mean 'prod'?"]);
    refused(&user.run(&["topic", "list", "--profile", "prd"], &[]), 2, &["prd", "did you mean 'prod'?"]);
    refused(&user.run(&["topic", "list"], &[("HIGHWATER_OUTPUT", "jsn")]), 2, &["HIGHWATER_OUTPUT", "'json'"]);

    std::fs::write(user.file(), "[profile.prod]\nsever = ['a:1']\n").unwrap();
    let file = user.file();
    refused(&user.run(&["topic", "list"], &[]), 2, &[file.to_str().unwrap(), "line 2", "sever"]);
    user.run(&["config"], &[]).ok();
}
