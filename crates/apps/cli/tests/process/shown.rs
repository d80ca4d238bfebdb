//! What other users wrote stays text in the output, and secrets in URLs stay out of it.

use crate::{Fixture, refused};

#[test]
fn values_reasons_and_names_do_not_act() {
    const TEXT: &str = "a\x1b[2J\u{9b}\u{202e}";
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.run(&["queue", "set", "t", "-g", "a;b", "--max-attempts", "1"]).ok();
    fixture.run(&["produce", "t", TEXT]).ok();
    fixture.run(&["queue", "work", "t", "-g", "a;b", "--exit-when-empty", "--", "false"]).ok();
    fixture.run(&["queue", "pause", "t", "--reason", TEXT]).ok();
    for line in [&["dlq", "show", "t"][..], &["dlq", "show", "t", "-o", "json"], &["queue", "stats", "t"]] {
        let shown = fixture.text(line);
        assert!(shown.contains(r"a\u001b[2J\u009b\u202e"), "{shown:?}");
    }
    assert_eq!(fixture.text(&["consume", "t", "--exit-at-end"]).trim_end(), TEXT, "a pipe gets the exact bytes");
    fixture.run(&["queue", "set", "t", "-g", "c\u{202e}"]).ok();
    refused(&fixture.run(&["queue", "stats", "t"]), 2, &[r"--group a\;b", r"\u202e"]);
}

#[test]
fn the_settings_show_no_password_of_a_proxy() {
    let provider = ["config", "--set=auth.oidc_issuer=https://127.0.0.1:1", "--set=auth.oidc_audience=a"];
    for scheme in ["http://", ""] {
        let proxy = format!("--set=auth.oidc_proxy={scheme}ann:hush@127.0.0.1:1");
        let output = std::process::Command::new(crate::fixture::BINARY).args(provider).arg(proxy).output().unwrap();
        let shown = format!("{output:?}");
        assert!(shown.contains("****@127.0.0.1:1") && !shown.contains("hush"), "{shown}");
    }
}
