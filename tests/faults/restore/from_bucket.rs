//! Writes five times what the disks keep while nodes are killed, loses all nodes, and restores the cluster from its bucket.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use highwater_client::{Client, Record};
use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::deploy::{Tools, installed};
use highwater_tests::run::Outcome;
use highwater_tests::skip;
use highwater_tests::wait::{Deadline, until};
use serde_json::Value;

use super::minio::{Minio, SECRET};
use super::verb;

/// The local retention, and the segment by which it may be exceeded.
const LOCAL_BYTES_MAX: u64 = 2 << 20;
const RECORD_BYTES: usize = 8 << 10;
const RECORDS_PER_ROUND: usize = 450;
const RECORDS: usize = 3 * RECORDS_PER_ROUND;
const WORK: &str = "queue work jobs --group mail --exit-when-empty -- cat";
const PATIENCE: Duration = Duration::from_secs(120);

/// A cluster, and the options with which its administrator logs in.
struct Site {
    cluster: Cluster,
    login: String,
}

impl Site {
    fn attempt(&self, line: &str, stdin: &str) -> Outcome {
        let (command, program) = line.split_at(line.find(" -- ").unwrap_or(line.len()));
        verb(
            &self.cluster,
            &Vec::from_iter([command, &self.login, program].into_iter().flat_map(str::split_whitespace)),
            stdin,
        )
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.attempt(line, "").ok().text().to_owned()
    }

    /// Repeats a command until its JSON has a property.
    async fn until(&self, line: &str, holds: impl Fn(&Value) -> bool) {
        let deadline = Deadline::after(PATIENCE);
        loop {
            let outcome = self.attempt(&format!("{line} -o json"), "");
            if serde_json::from_slice(&outcome.stdout).is_ok_and(|printed| holds(&printed)) {
                return;
            }
            deadline
                .retry(format_args!("{line}: {}{}{}", outcome.text(), outcome.stderr, self.cluster.log_tail(1)))
                .await;
        }
    }
}

fn lines(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("{}\n", format!("{number:07},").repeat(RECORD_BYTES / 8))).collect()
}

/// Creates all but the records of `events`.
fn furnish(site: &Site) {
    for line in [
        "topic create events -p 1 -c remote.storage.enable=true -c segment.bytes=1MiB -c local.retention.bytes=1MiB",
        "topic create jobs -p 2 -c remote.storage.enable=true",
        "topic create local -p 1",
        "produce local lost",
        "produce jobs --partition 1 one",
        WORK,
        "produce jobs --partition 1 two three",
        "group seek readers --topic jobs --partition 1 --to 2",
        "exchange create shop",
    ] {
        site.run(line);
    }
}

#[allow(clippy::disallowed_methods, reason = "the producer is a process")]
async fn produce_with_kills(cluster: &mut Cluster) {
    for (round, id) in cluster.ids().into_iter().enumerate() {
        let (binary, servers) = (cluster.binary().to_string_lossy().into_owned(), cluster.addresses());
        let input = lines(round * RECORDS_PER_ROUND..(round + 1) * RECORDS_PER_ROUND);
        let produce = move || highwater_tests::highwater(&binary, &servers, &["produce", "events"], input.as_bytes());
        let producing = tokio::task::spawn_blocking(produce);
        verb(cluster, &["consume", "events", "--offset", &(round * RECORDS_PER_ROUND).to_string(), "-n", "1"], "").ok();
        cluster.kill(id);
        cluster.start_one(id).await;
        producing.await.expect("the producer ends").ok();
    }
}

async fn lose_and_restore(binary: &Path, bucket: &[(&str, &str)], new_nodes: u64) {
    let settings = [bucket, &[("bucket.interval", "100ms")]].concat();
    let site = async |nodes| Site { cluster: Cluster::new(binary, nodes, &settings).await, login: String::new() };
    let (mut old, mut new) = (site(3).await, site(new_nodes).await);
    old.cluster.start().await;
    furnish(&old);
    produce_with_kills(&mut old.cluster).await;
    let mut password = tempfile::NamedTempFile::new().expect("a file");
    password.write_all(b"a-long-test-password").expect("it can be written");
    old.run(&format!("user create admin --new-password-file {}", password.path().display()));
    old.login = format!("--user admin --password-file {}", password.path().display());

    let written = lines(0..RECORDS);
    assert!(written.len() as u64 >= 5 * LOCAL_BYTES_MAX);
    let is_small =
        |topic: &Value| topic["partitions"][0]["size_bytes"].as_u64().is_some_and(|bytes| bytes <= LOCAL_BYTES_MAX);
    old.until("topic describe events", is_small).await;
    assert!(old.run("consume events --exit-at-end") == written, "the replay differs");
    let whole = old.run("consume events --exit-at-end -o json");

    let flags: String = settings.iter().map(|(key, value)| format!(" --set {key}={value}")).collect();
    let restore = format!("restore --from-bucket --config {}.toml{flags}", new.cluster.data(1).display());
    new.until(&restore, |plan| {
        let ends = plan["partitions"].as_array().into_iter().flatten().map(|partition| partition["end"].as_u64());
        ends.eq([RECORDS as u64, 0, 3, 0].map(Some))
            && plan["notes"].to_string().contains("1 user and 1 consumer group")
    })
    .await;
    assert!(new.attempt(&restore, "").code == Some(2) && !new.cluster.data(1).exists(), "a dry run changes nothing");
    assert!(old.cluster.ids().into_iter().all(|id| !old.cluster.log(id).contains(SECRET)));
    // This kills the nodes, and deletes their data directories.
    drop(old.cluster);

    assert!(new.run(&format!("{restore} --yes")).contains("topic local comes back empty"));
    new.cluster.start().await;
    assert_eq!(new.attempt("topic list", "").code, Some(1), "clients still need a login");
    new.login = old.login;
    assert!(new.run("consume events --exit-at-end -o json") == whole, "the restored records differ");
    continue_working(&new).await;
}

async fn continue_working(site: &Site) {
    assert!(site.run("exchange list").contains("shop"));
    assert!(site.run("produce jobs --partition 1 four -o json").contains("1000000003"));
    assert_eq!(site.run("consume jobs --group readers -n 2"), "three\nfour\n");
    assert_eq!(site.run(WORK), "twothreefour");
    site.run("produce local new");
    assert_eq!(site.run("consume local --exit-at-end"), "new\n");

    // A deletion during a change of leader uploads nothing.
    site.run("produce jobs --partition 1 five");
    site.until("topic describe jobs", |topic| topic["partitions"][1]["remote"]["uploaded_end"] == 1_000_000_005).await;
    site.run("topic delete jobs --yes");
    assert_eq!(site.attempt("topic restore local --as other", "").code, Some(3));
    assert!(site.run("topic list --deleted").contains("jobs"));
    site.run("topic restore jobs");
    for again in ["topic restore jobs", "topic restore jobs --as other"] {
        assert!(site.attempt(again, "").stderr.contains("restored already"), "{again}");
    }

    assert_eq!(site.run("consume jobs --exit-at-end"), "one\ntwo\nthree\nfour\nfive\n");
    assert_eq!(site.run(WORK), "five");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_come_back_from_a_directory() {
    let bucket = tempfile::tempdir().expect("a folder");
    lose_and_restore(&highwater_binary(), &[("bucket.url", &bucket.path().to_string_lossy())], 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_come_back_as_one_from_an_s3_server() {
    let skipped = |why: &String| skip("a restore from MinIO", why);
    let Ok(programs) = installed(Tools::Minio, Path::new(env!("CARGO_TARGET_TMPDIR"))).inspect_err(skipped) else {
        return;
    };
    let (binary, minio) = (highwater_binary(), Minio::start(&programs).await);
    let endpoint = format!("http://{}", minio.address);
    lose_and_restore(
        &minio.with_key(&binary),
        &[("bucket.url", "s3://history/shop"), ("bucket.endpoint", &endpoint)],
        1,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_warns_only_if_other_nodes_have_ended_without_their_uploads() {
    const WARNING: &str = "the bucket may lack the newest changes";
    let bucket = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[("bucket.url", &bucket.path().to_string_lossy())]).await;
    cluster.start().await;
    verb(&cluster, &["topic", "create", "events", "-p", "3", "-r", "1", "-c", "remote.storage.enable=true"], "").ok();
    for id in cluster.ids() {
        cluster.stop(id).await;
        assert!(!cluster.log(id).contains(WARNING), "{}", cluster.log_tail(id));
    }

    cluster.start().await;
    cluster.stop(3).await;
    cluster.start_one(3).await;
    cluster.kill(3);
    let health = || verb(&cluster, &["cluster", "health"], "").text().to_owned();
    until("the others miss the node", async || health().contains("is fenced")).await;
    cluster.stop(1).await;
    assert!(cluster.log(1).contains("of topic 'events' are down"), "{}", cluster.log_tail(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_warns_if_an_open_transaction_keeps_records_from_the_bucket() {
    let bucket = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[("bucket.url", &bucket.path().to_string_lossy())]).await;
    cluster.start().await;
    verb(&cluster, &["topic", "create", "events", "-p", "1", "-c", "remote.storage.enable=true"], "").ok();
    let client = Client::connect(&cluster.addresses()).await.expect("the node serves");
    let mut producer = client.producer().transactional("left-open").build().await.expect("a producer");
    let mut transaction = producer.begin().await.expect("a transaction");
    transaction.send("events", Record::new("undecided")).await.expect("the record is accepted");
    let described = || verb(&cluster, &["topic", "describe", "events", "-o", "json"], "").text().to_owned();
    until("the record is stored", async || described().contains("left-open")).await;
    cluster.stop(1).await;
    assert!(cluster.log(1).contains("'events' has an open transaction"), "{}", cluster.log_tail(1));
}
