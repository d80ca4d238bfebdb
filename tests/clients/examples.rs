//! The README's queue and the examples for Python and Node.js, as they stand in the pages, against a real node; and the
//! tests and linters of the Python client. What cannot be installed prints SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree")]

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use highwater_tests::binary::highwater_binary;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, Program, blocks, files, installed_or_skip};
use highwater_tests::{Node, highwater};
use rustix::process::Signal;
use tempfile::TempDir;

/// How long the queue may take to show what failed; long, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What the workers print.
const DELETED: [&str; 2] = ["deleted product-17", "deleted product-18"];

/// A running node, and the folder and the program with which examples run.
struct Setting {
    node: Node,
    binary: String,
    _data: TempDir,
    folder: PathBuf,
    program: PathBuf,
}

/// Starts a node; returns `None` if the examples cannot run here.
fn setting(kit: Kit) -> Option<Setting> {
    let found = installed_or_skip(kit, env!("CARGO_TARGET_TMPDIR"))?;
    let data = TempDir::new().expect("a temporary folder");
    let (folder, program) = match kit {
        Kit::Python => (root().join("examples/python"), found),
        Kit::Node | Kit::Confluent | Kit::Browser | Kit::Sqs | Kit::Redis | Kit::Rhea | Kit::Jms => {
            (beside_packages(&found, data.path()), PathBuf::from("node"))
        }
    };
    let binary = highwater_binary().to_string_lossy().into_owned();
    let node = Node::start(&binary, &data.path().join("node"));
    Some(Setting { node, binary, _data: data, folder, program })
}

/// Copies the examples for Node.js into a new folder, because they need the packages beside them.
fn beside_packages(packages: &Path, parent: &Path) -> PathBuf {
    let folder = parent.join("examples");
    std::fs::create_dir(&folder).expect("the folder is new");
    let source = root().join("examples/node");
    for (name, text) in files(&source, "js") {
        std::fs::write(folder.join(name), text).expect("the folder can be written");
    }
    for from in [packages.join("node_modules"), source.join("package.json")] {
        let name = from.file_name().expect("it has a name");
        std::os::unix::fs::symlink(&from, folder.join(name)).expect("the folder can be written");
    }
    folder
}

impl Setting {
    fn command(&self, file: &str) -> Command {
        let kafka = self.node.banner().iter().find_map(|line| line.trim().strip_prefix("Kafka "));
        // The background jobs of a shell ignore Ctrl-C, and so do the programs that they start.
        let mut command = Command::new("env");
        command
            .arg("--default-signal=INT")
            .arg(&self.program)
            .arg(file)
            .current_dir(&self.folder)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONUNBUFFERED", "1");
        command.env("HIGHWATER_SERVER", self.node.address());
        command.env("AMQP_URL", format!("amqp://{}", self.node.amqp_address()));
        command.env("KAFKA_SERVERS", kafka.expect("the node prints its address for Kafka").trim());
        let http =
            self.node.banner().iter().find_map(|line| line.trim().strip_prefix("HTTP ")?.split_whitespace().next());
        command.env("HIGHWATER_URL", format!("http://{}", http.expect("the node prints its address for HTTP")));
        command
    }

    fn publish(&self, publisher: &str) {
        let ran = self.command(publisher).output().expect("the publisher starts");
        assert!(ran.status.success(), "{publisher}: {}", String::from_utf8_lossy(&ran.stderr));
    }

    /// Runs a publisher to its end, then a worker until it has deleted the stale keys and gets a signal. A queue also keeps
    /// what failed: `missing` is the reason for the key that is not in the cache.
    fn publish_and_work(&self, publisher: &str, worker: &str, signal: Signal, missing: Option<&str>) {
        self.publish(publisher);
        let mut running = Program::start(&mut self.command(worker));
        running.wait_for(&DELETED);
        if let Some(missing) = missing {
            self.wait_for_failures(missing);
        }
        let (status, errors) = running.stop(signal);
        assert!(status.success(), "{worker}: {status}\n{errors}");
    }

    fn wait_for_failures(&self, missing: &str) {
        let deadline = Instant::now() + TIMEOUT;
        let rejected: &[&str] = &["dlq", "list", "stale-keys", "--group", "cache"];
        let failed: &[&str] = &["message", "where", "stale-keys", "--partition", "0", "--offset", "2"];
        for (arguments, reason) in [(rejected, "not the key of a product"), (failed, missing)] {
            loop {
                let found = highwater(&self.binary, self.node.address(), arguments, b"").ok();
                if found.text().contains(reason) {
                    break;
                }
                assert!(Instant::now() < deadline, "expected '{reason}', found {}", found.text());
            }
        }
    }
}

#[test]
fn the_pages_link_to_each_example_or_contain_it_word_for_word() {
    for (page, folder, extension) in [("docs/start/python.md", "python", "py"), ("docs/start/node.md", "node", "js")] {
        let text = std::fs::read_to_string(root().join(page)).expect("the page");
        let blocks = blocks(&text);
        for (name, file) in files(&root().join("examples").join(folder), extension) {
            let is_linked = text.contains(&format!("](../../examples/{folder}/{name})"));
            assert!(is_linked || blocks.contains(&file), "{page} does not contain examples/{folder}/{name} as it is");
            assert!(text.contains(&format!("`{name}`")), "{page} does not name {name}");
        }
    }
}

#[test]
fn the_readmes_worker_handles_each_message() {
    let page = std::fs::read_to_string(root().join("README.md")).expect("the page");
    let script = blocks(&page).into_iter().find(|block| block.contains("highwater queue work"));
    let script = script.expect("the README shows a worker");
    let (binary, folder) = (highwater_binary(), TempDir::new().expect("a temporary folder"));
    let node = Node::start(&binary.to_string_lossy(), &folder.path().join("node"));
    // The commands look for the program where the README's build puts it.
    let release = folder.path().join("target/release");
    std::fs::create_dir_all(&release).expect("the folder can be written");
    let binary = binary.canonicalize().expect("the binary exists");
    std::os::unix::fs::symlink(binary, release.join("highwater")).expect("the folder can be written");

    let mut shell = Command::new("bash");
    shell.arg("-ec").arg(script).current_dir(folder.path()).env("HIGHWATER_SERVER", node.address());
    let ran = shell.output().expect("bash starts");
    let [printed, errors] = [&ran.stdout, &ran.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(ran.status.success(), "{printed}\n{errors}");
    assert!(printed.ends_with("billed tea\nbilled coffee\ntea\ncoffee\n"), "{printed}\n{errors}");
}

#[test]
fn python_works_on_a_queue() {
    let Some(setting) = setting(Kit::Python) else { return };
    setting.publish_and_work("publish.py", "worker.py", Signal::TERM, Some("KeyError: 'product-99'"));
}

#[test]
fn every_python_process_gets_every_key() {
    let Some(setting) = setting(Kit::Python) else { return };
    setting.publish("publish.py");
    let mut processes = [0, 1].map(|_| Program::start(&mut setting.command("subscribe.py")));
    // They get only what is published while they run, and nothing tells when they have begun.
    let has_arrived = (0..100).any(|_| {
        setting.publish("publish.py");
        processes.iter_mut().all(|process| process.has_printed("forget product-17"))
    });
    assert!(has_arrived, "a subscriber got nothing: {processes:?}");
}

#[test]
fn python_works_with_kafkas_client() {
    let Some(setting) = setting(Kit::Python) else { return };
    setting.publish_and_work("kafka_publish.py", "kafka_worker.py", Signal::INT, None);
}

#[test]
fn node_works_on_a_queue() {
    let Some(setting) = setting(Kit::Node) else { return };
    let created = highwater(&setting.binary, setting.node.address(), &["topic", "create", "stale-keys"], b"");
    created.ok();
    setting.publish_and_work("publish.js", "worker.js", Signal::INT, Some("not in the cache"));
}

#[test]
fn a_message_that_makes_nodes_handler_throw_fails_alone() {
    let Some(setting) = setting(Kit::Node) else { return };
    let run = |arguments: &[&str]| highwater(&setting.binary, setting.node.address(), arguments, b"").ok();
    run(&["topic", "create", "stale-keys"]);
    run(&["queue", "set", "stale-keys", "--group", "cache", "--max-attempts", "1"]);
    run(&["produce", "stale-keys", "--key", "without a value", "--tombstone"]);
    run(&["produce", "stale-keys", "product-17", "product-18"]);
    let mut running = Program::start(&mut setting.command("worker.js"));
    running.wait_for(&DELETED);
    let (status, errors) = running.stop(Signal::TERM);
    assert!(status.success(), "{status}\n{errors}");
    let dead = run(&["dlq", "list", "stale-keys", "--group", "cache", "-o", "json"]);
    assert!(dead.text().lines().count() == 1 && dead.text().contains("TypeError"), "{}", dead.text());
}

#[test]
fn node_works_with_amqplib() {
    let Some(setting) = setting(Kit::Node) else { return };
    setting.publish_and_work("amqplib-publish.js", "amqplib-worker.js", Signal::INT, None);
    let list = ["dlq", "list", "stale-products", "--group", "amqp"];
    let dead = highwater(&setting.binary, setting.node.address(), &list, b"").ok();
    assert!(dead.text().contains("rejected"), "{}", dead.text());
}

#[test]
fn node_works_with_kafkajs() {
    let Some(setting) = setting(Kit::Node) else { return };
    setting.publish_and_work("kafkajs-publish.js", "kafkajs-worker.js", Signal::INT, None);
}

#[test]
fn node_works_with_confluents_client() {
    let Some(setting) = setting(Kit::Confluent) else { return };
    setting.publish_and_work("confluent-publish.js", "confluent-worker.js", Signal::INT, None);
}

#[test]
fn the_python_client_passes_its_own_checks() {
    let Some(setting) = setting(Kit::Python) else { return };
    let folders = [
        ".",
        "../../examples/python",
        "../../tests/amqp_clients",
        "../../tests/client_scenarios",
        "../../tests/clock_clients",
        "../../tests/deploy",
        "../../tests/guards",
        "../../tests/kafka_clients",
        "../../tests/mirror_clients",
        "../../tests/redis_clients",
        "../../tests/sqs_clients",
    ];
    let checks: [&[&str]; 4] = [
        &[&["-m", "ruff", "format", "--no-cache", "--check"], &folders[..]].concat(),
        &[&["-m", "ruff", "check", "--no-cache"], &folders[..]].concat(),
        &["-m", "mypy", "--cache-dir", "/dev/null"],
        &["-m", "pytest", "-q", "-rfEs", "-p", "no:cacheprovider", "--durations", "5"],
    ];
    for check in checks {
        let mut command = Command::new(&setting.program);
        command.args(check).current_dir(root().join("clients/python"));
        command.env("HIGHWATER_BINARY", &setting.binary).env("PYTHONDONTWRITEBYTECODE", "1");
        let ran = command.output().expect("python starts");
        let said = [ran.stdout, ran.stderr].map(|said| String::from_utf8_lossy(&said).into_owned()).concat();
        assert!(ran.status.success(), "{check:?}: {}\n{said}", ran.status);
        let _ = writeln!(std::io::stdout(), "{said}");
    }
}
