//! Completions in the shells that are installed here, and the manual pages in the programs that show them.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use highwater_tests::skip;

use crate::fixture::{BINARY, Fixture};

/// A node with names to complete.
fn with_names() -> Fixture {
    let fixture = Fixture::new();
    for topic in ["orders", "orders-archive", "payments"] {
        fixture.topic(topic);
    }
    fixture.run(&["queue", "set", "orders", "-g", "mail"]).ok();
    fixture.run(&["queue", "set", "payments", "-g", "billing"]).ok();
    fixture
}

/// Prepares a shell that finds the binary by its name and reaches the node.
fn shell(fixture: &Fixture, program: &str, arguments: &[&str]) -> Command {
    let folder = Path::new(BINARY).parent().unwrap().to_str().unwrap();
    let path = format!("{folder}:{}", std::env::var("PATH").unwrap());
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", path).env("HIGHWATER_SERVER", fixture.node.address());
    command.env("HOME", "/nonexistent").env("TERM", "xterm");
    // An editor in the environment decides what the keys of a line mean.
    for name in ["XDG_CONFIG_HOME", "EDITOR", "VISUAL"] {
        command.env_remove(name);
    }
    command
}

fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

/// Each line that is completed, and all that may follow.
const LINES: [(&str, &str); 8] = [
    ("highwater prod", "produce"),
    ("highwater topic describe ord", "orders orders-archive"),
    ("highwater topic rm pay", "payments"),
    ("highwater topic create ord", ""),
    ("highwater topic list --out", "--output"),
    ("highwater queue stats payments -g ", "billing"),
    ("highwater -o json topic alter payments -c retention.m", "retention.ms="),
    ("highwater dev --set http.l", "http.listen="),
];

#[test]
fn bash_completes_verbs_options_and_names() {
    if !is_installed("bash") {
        return skip("completions of bash", "it is not installed");
    }
    let fixture = with_names();
    let script = r#"
        source <(highwater completions bash)
        read -ra COMP_WORDS <<< "$1"
        [[ $1 != *' ' ]] || COMP_WORDS+=("")
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1)) COMP_TYPE=9
        _clap_complete_highwater highwater "${COMP_WORDS[COMP_CWORD]}"
        echo "${COMPREPLY[*]}"
    "#;
    for group in ["--group=a $(b)*", "--group=--yes", "--group=c\u{202e}"] {
        fixture.run(&["queue", "set", "orders-archive", group]).ok();
    }
    let quoted = ("highwater queue stats orders-archive -g ", r"a\ \$\(b\)\*");
    for (line, expected) in LINES.into_iter().chain([quoted]) {
        let output = shell(&fixture, "bash", &["--norc", "-c", script, "bash", line]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected, "{line}: {output:?}");
    }
}

#[test]
fn fish_completes_verbs_options_and_names() {
    if !is_installed("fish") {
        return skip("completions of fish", "it is not installed");
    }
    let fixture = with_names();
    let script = "highwater completions fish | source; complete -C $argv[1]";
    for (line, expected) in LINES {
        let output = shell(&fixture, "fish", &["--no-config", "-c", script, line]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        // What follows the tab describes it.
        let found: Vec<&str> = text.lines().filter_map(|line| line.split('\t').next()).collect();
        assert_eq!(found.join(" "), expected, "{line}: {output:?}");
    }
}

#[test]
fn zsh_completes_a_name_on_its_line() {
    if !is_installed("zsh") || !is_installed("script") {
        return skip("completions of zsh", "it is not installed, or 'script' is not");
    }
    let fixture = with_names();
    // Only an interactive shell completes, and that needs a terminal.
    let mut zsh = shell(&fixture, "script", &["-qfc", "zsh -f -i", "/dev/null"]);
    let mut zsh = zsh.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut keys = zsh.stdin.take().unwrap();
    let output = chunks(zsh.stdout.take().unwrap());
    let setup = "autoload -U compinit && compinit -u -D && source <(highwater completions zsh) && PS1='re''ady> '\n";
    keys.write_all(setup.as_bytes()).unwrap();
    wait_for(&output, "ready> ");
    // Tab; then `echo` at the start of the line, and Enter, print what the line has become.
    keys.write_all(b"highwater topic describe pay\t\x01echo it is \x05\n").unwrap();
    wait_for(&output, "\nit is highwater topic describe payments");
    keys.write_all(b"exit\n").unwrap();
    drop(keys);
    zsh.wait().unwrap();
}

/// Reads the output of a program as it comes.
fn chunks(mut pipe: impl std::io::Read + Send + 'static) -> Receiver<String> {
    let (send, receive) = sync_channel(1 << 10);
    std::thread::spawn(move || {
        let mut bytes = [0; 4096];
        while let Ok(length @ 1..) = pipe.read(&mut bytes) {
            if send.send(String::from_utf8_lossy(&bytes[..length]).into_owned()).is_err() {
                return;
            }
        }
    });
    receive
}

#[track_caller]
fn wait_for(output: &Receiver<String>, words: &str) {
    let mut seen = String::new();
    while !seen.contains(words) {
        match output.recv_timeout(Duration::from_secs(30)) {
            Ok(chunk) => seen.push_str(&chunk),
            Err(error) => panic!("{words:?} was not printed ({error}): {seen:?}"),
        }
    }
}

#[test]
fn the_manual_has_a_page_for_every_verb_and_no_flaw() {
    let folder = tempfile::tempdir().unwrap();
    let pages = folder.path().join("man1");
    let wrote = Command::new(BINARY).arg("man").arg(&pages).output().unwrap();
    assert!(wrote.status.success(), "{wrote:?}");
    let mut names: Vec<_> = std::fs::read_dir(&pages).unwrap().map(|entry| entry.unwrap().path()).collect();
    names.sort();
    assert!(names.len() > 60, "{names:?}");
    for name in ["highwater.1", "highwater-topic-create.1", "highwater-profile-use.1"] {
        assert!(names.contains(&pages.join(name)), "{name}");
    }
    let create = std::fs::read_to_string(pages.join("highwater-topic-create.1")).unwrap();
    for words in ["Create a topic", "retention.ms", "SEE ALSO", "highwater\\-topic(1)"] {
        assert!(create.contains(words), "{words}: {create}");
    }
    if !is_installed("groff") {
        return skip("the look of manual pages", "groff is not installed");
    }
    let checked = Command::new("groff").args(["-man", "-Tutf8", "-ww", "-z"]).args(&names).output().unwrap();
    let said = String::from_utf8_lossy(&checked.stderr);
    assert!(checked.status.success() && said.is_empty(), "{said}");
}
