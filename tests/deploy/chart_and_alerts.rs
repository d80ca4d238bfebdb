//! The Helm chart in a real Kubernetes cluster, and the dashboard and alerts in a real Prometheus with used nodes.
//!
//! Needs root, Docker and micromamba for the first, Debian's packages or an installed Prometheus for the others; without
//! them, the tests print SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree and wait for other programs")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use highwater_tests::binary::highwater_binary;
use highwater_tests::compose::{available, image, root};
use highwater_tests::deploy::{Kubernetes, Prometheus, Tools, installed};
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::skip;
use highwater_tests::{Node, highwater};
use serde_json::Value;

/// The timeout for what a cluster does by itself, such as starting pods on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Returns the folder of the tools, or prints that a test is skipped.
fn tools(tools: Tools, test: &str) -> Option<PathBuf> {
    installed(tools, Path::new(env!("CARGO_TARGET_TMPDIR"))).inspect_err(|why| skip(test, why)).ok()
}

/// Waits until a check succeeds; it returns the reason while it does not.
#[track_caller]
fn until<T>(mut check: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match check() {
            Ok(found) => return found,
            Err(why) => assert!(Instant::now() < deadline, "not within {TIMEOUT:?}: {why}"),
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn each_alert_fires_in_its_situation() {
    let Some(programs) = tools(Tools::Prometheus, "the alerts in their situations") else { return };
    let mut test = Command::new(programs.join("promtool"));
    let ran =
        test.args(["test", "rules"]).arg(root().join("tests/deploy/alerts.yaml")).output().expect("promtool runs");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}

/// Returns the text at this place in a document.
fn text<'a>(document: &'a Value, place: &str) -> &'a str {
    document.pointer(place).and_then(Value::as_str).unwrap_or_else(|| panic!("no text at {place} in {document}"))
}

/// Returns the queries of the dashboard, with its variables filled in.
fn queries() -> Vec<String> {
    let file = std::fs::read(root().join("deploy/monitoring/dashboard.json")).expect("the dashboard");
    let dashboard: Value = serde_json::from_slice(&file).expect("it is JSON");
    let panels = dashboard.get("panels").and_then(Value::as_array).expect("it has panels");
    let targets = panels.iter().filter_map(|panel| panel.get("targets")?.as_array()).flatten();
    let expressions = targets.map(|target| text(target, "/expr"));
    let filled = expressions
        .map(|query| query.replace("$job", "highwater").replace("$topic", ".*").replace("$__rate_interval", "1m"));
    filled.collect()
}

/// Returns the names of all metrics in a text.
fn metrics(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("highwater_")).collect()
}

/// Uses a cluster in each way that has metrics. Returns a member of a consumer group, which goes on reading.
fn used(binary: &str, server: &str) -> std::process::Child {
    let run = |line: &str, input: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        highwater(binary, server, &words, input.as_bytes()).ok();
    };
    run("topic create drafts -p 1", "");
    run("produce drafts", "unwanted\n");
    run("queue set drafts --group editors", "");
    run("queue purge drafts --group editors --yes", "");
    run("topic create orders -p 3 -r 3", "");
    run("produce orders", &"coffee\n".repeat(10));
    run("queue set orders --group kitchen --max-attempts 1", "");
    run("queue work orders --group kitchen --exit-when-empty -- false", "");
    run("group seek invoice --topic orders --to start", "");
    let mut member = Command::new(binary);
    member.args(["consume", "orders", "--group", "invoice", "--server", server]);
    member.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary starts")
}

#[test]
fn the_dashboard_and_the_alerts_find_their_metrics_in_a_used_cluster() {
    let Some(programs) = tools(Tools::Prometheus, "the dashboard with a used cluster") else { return };
    let binary = highwater_binary().to_string_lossy().into_owned();
    let data = tempfile::tempdir().expect("a temporary folder");
    let cluster = Node::start_with(&binary, data.path(), &["--nodes", "3"]);
    let line = |name: &str| {
        let found = cluster.banner().iter().find_map(|line| line.trim().strip_prefix(name));
        found.and_then(|rest| rest.split_whitespace().next()).expect("the banner names each port").to_owned()
    };
    let (server, nodes) = (line("gRPC "), line("HTTP "));
    let prometheus = Prometheus::start(&programs, &nodes.split(',').collect::<Vec<_>>());
    let mut member = used(&binary, &server);

    let alerts = std::fs::read_to_string(root().join("deploy/monitoring/alerts.yaml")).expect("the alerts");
    let panels = queries();
    assert!(panels.len() > 20, "the queries of the dashboard were not found: {panels:?}");
    let both = format!("{alerts}\n{}", panels.join("\n"));
    let names = metrics(&both).into_iter().map(str::to_owned);
    for query in names.chain(panels) {
        until(|| match prometheus.query(&query)? {
            series if series.is_empty() => Err(format!("no data for {query}; {}", prometheus.log())),
            series => Ok(series),
        });
    }
    until(|| {
        let firing = prometheus.query("ALERTS{alertstate='firing'}")?;
        let names: BTreeSet<&str> = firing.iter().map(|alert| text(alert, "/metric/alertname")).collect();
        if names == BTreeSet::from(["HighwaterDeadLetters"]) { Ok(()) } else { Err(format!("{names:?} fire")) }
    });
    let _ = member.kill();
    let _ = member.wait();
}

#[test]
fn the_chart_has_the_version_of_the_program() {
    let chart = std::fs::read_to_string(root().join("deploy/helm/Chart.yaml")).expect("the chart");
    let version = chart.lines().find_map(|line| line.strip_prefix("appVersion: "));
    assert_eq!(version, Some(env!("CARGO_PKG_VERSION")), "appVersion selects the image");
}

/// The chart's values for a machine with two cores, which has to run all nodes.
const SMALL: &str = "--set antiAffinity=none,resources.requests.cpu=100m,resources.requests.memory=256Mi";

/// The values with which every protocol is served without a login.
const OPEN: &str = "redis.enabled=true,settings.http.allow_insecure_api=true";

/// Sets of values that each change the manifests.
const VALUES: [&str; 5] = [
    "replicas=3",
    "replicas=5,cluster.rejoin={1},settings.limits.connections=2000000,settings.kafka.auto_create_topics=false",
    "replicas=1,cluster.firstVoters=1,antiAffinity=soft,storage.class=fast,service.type=LoadBalancer,\
     bucket.url=s3://history/shop,bucket.credentialsSecret=s3,serviceAccountName=highwater",
    "image.pullSecrets={registry},priorityClassName=system-cluster-critical,nodeSelector.disk=local,\
     tolerations[0].operator=Exists,podLabels.team=shop,networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8,\
     networkPolicy.metrics[0].podSelector.matchLabels.app=prometheus,monitoring.dashboard.enabled=true",
    "security.certificateSecret=tls,security.firstUser=admin,security.passwordSecret=admin",
];

/// Starts Kubernetes with the image of this binary; `None` if this machine cannot.
fn kubernetes(test: &str) -> Option<(Kubernetes, String)> {
    if let Err(why) = available() {
        skip(test, why);
        return None;
    }
    let programs = tools(Tools::Kubernetes, test)?;
    let image = image();
    match Kubernetes::start(&programs, &image) {
        Ok(kubernetes) => Some((kubernetes, image)),
        Err(why) => {
            skip(test, &why);
            None
        }
    }
}

fn chart() -> String {
    root().join("deploy/helm").display().to_string()
}

fn rollout(kubernetes: &Kubernetes) {
    kubernetes.ok(&format!("kubectl rollout status -n shop statefulset/highwater --timeout {}s", TIMEOUT.as_secs()));
}

/// Installs the chart, and follows its notes up to a first message, "tea". Returns the command that reads it.
fn install(kubernetes: &Kubernetes, image: &str) -> String {
    let image = format!("image.tag=latest,image.repository=docker.io/library/{image}");
    kubernetes.ok(&format!("helm install highwater {} -n shop --create-namespace {SMALL},{image},{OPEN}", chart()));
    rollout(kubernetes);
    let notes = kubernetes.ok("helm get notes highwater -n shop");
    let steps: Vec<&str> = notes.lines().map(str::trim).filter(|line| line.starts_with("kubectl exec")).collect();
    for step in &steps {
        kubernetes.ok(&step.replace("'my first message'", "tea"));
    }
    (*steps.last().expect("the notes show how to begin")).to_owned()
}

#[test]
fn the_chart_starts_a_cluster_in_kubernetes() {
    let Some((kubernetes, image)) = kubernetes("the Helm chart in Kubernetes") else { return };
    accepts_the_manifests(&kubernetes, &chart());
    follows_the_platform_and_the_settings(&kubernetes, &chart());
    assert_eq!(kubernetes.ok(&install(&kubernetes, &image)), "tea\n");
    let addresses = [7480, 9092, 5672, 6379].map(|port| format!("highwater.shop.svc:{port}"));
    serves_every_protocol(kubernetes.command("timeout"), addresses.into());
}

/// Runs `tests/deploy/protocols.py`. `timeout` starts the program of that name in the network of the addresses.
pub(crate) fn serves_every_protocol(mut timeout: Command, addresses: Vec<String>) {
    let Some(python) = installed_or_skip(Kit::Python, env!("CARGO_TARGET_TMPDIR")) else { return };
    timeout.arg("300").arg(python).arg(root().join("tests/deploy/protocols.py")).args(addresses);
    let ran = timeout.output().expect("python starts");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}

#[test]
#[ignore = "starts another cluster: `just kubernetes-test`"]
fn the_chart_encrypts_and_asks_for_a_login() {
    let Some((kubernetes, image)) = kubernetes("the Helm chart with certificates and logins") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let dir = folder.path().display().to_string();
    let names = "highwater.shop.svc,*.highwater-nodes.shop.svc";
    let made = Command::new(highwater_binary()).args(["cert", "create", names, "--dir", &dir]).output();
    assert!(made.expect("the binary starts").status.success());
    std::fs::write(folder.path().join("password"), "correct-horse").expect("a file can be written");
    kubernetes.ok("kubectl create namespace shop");
    let files =
        [("tls.crt", "highwater.shop.svc.crt"), ("tls.key", "highwater.shop.svc.key"), ("ca.crt", "authority.crt")];
    let files = files.map(|(key, name)| format!("--from-file={key}={dir}/{name}")).join(" ");
    kubernetes.ok(&format!("kubectl create secret generic tls -n shop {files}"));
    kubernetes.ok(&format!("kubectl create secret generic admin -n shop --from-file=password={dir}/password"));

    let security = "security.certificateSecret=tls,security.firstUser=admin,security.passwordSecret=admin";
    assert_eq!(kubernetes.ok(&install(&kubernetes, &format!("{image},{security}"))), "tea\n");
    let from_outside = "kubectl exec -n shop highwater-0 -- highwater topic list \
                        --server highwater-1.highwater-nodes.shop.svc:7400 --ca /etc/highwater/tls/ca.crt";
    let refused = kubernetes.run(from_outside);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("UNAUTHENTICATED"), "{said}");
    let login = "--user admin --password-file /etc/highwater/first-user/password";
    assert!(kubernetes.ok(&format!("{from_outside} {login}")).contains("hello"));
}

#[test]
#[ignore = "takes minutes, because pods stop slowly: `just kubernetes-test`"]
fn pods_stop_and_start_without_loss() {
    let Some((kubernetes, image)) = kubernetes("stopping pods of the Helm chart") else { return };
    let read = install(&kubernetes, &image);

    // One of three is gone, so the others have to stay: a pod that is to stop goes on until the third is back.
    let pod = "kubectl get pod -n shop highwater-1 -o jsonpath={.metadata.uid}";
    let first = kubernetes.ok(pod);
    kubernetes.ok("kubectl scale -n shop statefulset/highwater --replicas 2");
    kubernetes.ok("kubectl wait -n shop pod/highwater-2 --for delete --timeout 120s");
    kubernetes.ok("kubectl delete -n shop pod/highwater-1 --wait=false");
    kubernetes.ok("kubectl exec -n shop highwater-0 -- highwater produce hello coffee");
    assert_eq!(kubernetes.ok(pod), first, "the pod goes on while the cluster needs it");
    kubernetes.ok("kubectl scale -n shop statefulset/highwater --replicas 3");
    kubernetes.ok("kubectl wait -n shop pod/highwater-1 --for delete --timeout 120s");
    rollout(&kubernetes);
    assert_ne!(kubernetes.ok(pod), first);
    let events = kubernetes.ok("kubectl get events -n shop");
    assert!(!events.contains("FailedPreStopHook"), "{events}");

    // The others stop: a node that serves stays ready, and one that starts alone waits for them without being restarted.
    kubernetes.ok("kubectl scale -n shop statefulset/highwater --replicas 1");
    kubernetes.ok("kubectl delete -n shop pod/highwater-1 pod/highwater-2 --grace-period 5 --ignore-not-found");
    assert_eq!(probes(&kubernetes), (true, true));
    kubernetes.ok("kubectl delete -n shop pod/highwater-0 --grace-period 5");
    until(|| if probes(&kubernetes) == (true, false) { Ok(()) } else { Err("the node is not up".to_owned()) });
    kubernetes.ok("kubectl scale -n shop statefulset/highwater --replicas 3");
    rollout(&kubernetes);
    assert_eq!(kubernetes.ok(&read), "tea\ncoffee\n", "what was confirmed is still there");
    let restarts =
        kubernetes.ok("kubectl get pods -n shop -o jsonpath={.items[*].status.containerStatuses[*].restartCount}");
    assert_eq!(restarts, "0 0 0");
}

#[test]
#[ignore = "starts another cluster: `just kubernetes-test`"]
fn more_pods_get_replicas_and_only_a_decommissioned_one_can_be_removed() {
    let Some((kubernetes, image)) = kubernetes("growing and shrinking with the Helm chart") else { return };
    let read = install(&kubernetes, &format!("{image},settings.cluster.balance_after=1s"));
    let cli = "kubectl exec -n shop highwater-0 -- highwater";
    kubernetes.ok(&format!("{cli} topic create wide -p 4"));
    let upgrade = format!("helm upgrade highwater {} -n shop --reuse-values --set replicas=", chart());
    kubernetes.ok(&format!("{upgrade}4"));
    rollout(&kubernetes);
    until(|| {
        let said = kubernetes.ok(&format!("{cli} cluster status -o json"));
        let status: Value = serde_json::from_str(&said).expect("JSON");
        let replicas = status.pointer("/nodes/3/replicas").and_then(Value::as_u64);
        if replicas >= Some(3) { Ok(()) } else { Err(said) }
    });

    let refused = kubernetes.run(&format!("{upgrade}3"));
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("pod highwater-3 still serves"), "{said}");
    kubernetes.ok(&format!("{cli} cluster decommission 4 --yes --wait"));
    kubernetes.ok("kubectl wait -n shop pod/highwater-3 --for condition=Ready=false --timeout 120s");
    kubernetes.ok(&format!("{upgrade}3"));
    assert_eq!(kubernetes.ok(&read), "tea\n");
}

/// Has the server of Kubernetes check the manifests for each set of values, and the chart refuse wrong ones.
fn accepts_the_manifests(kubernetes: &Kubernetes, chart: &str) {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    for values in VALUES {
        let manifests = kubernetes.ok(&format!("helm template highwater {chart} --set {values}"));
        std::fs::write(file.path(), manifests).expect("a file can be written");
        let check = "kubectl apply --dry-run=server --validate=strict -f";
        kubernetes.ok(&format!("{check} {}", file.path().display()));
    }
    for (values, why) in [
        ("replica=3", "'replica' not allowed"),
        ("replicas=1", "set cluster.firstVoters to 1"),
        ("config=[auth", "config is not valid TOML"),
        ("security.firstUser=a", "needs security.passwordSecret"),
    ] {
        let refused = kubernetes.run(&format!("helm template highwater {chart} --set {values}"));
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && said.contains(why), "{values}: {said}");
    }
}

/// Writes the values of the manual's section on other settings to a file.
fn documented_values() -> tempfile::NamedTempFile {
    let page = std::fs::read_to_string(root().join("docs/operate/kubernetes.md")).expect("the manual");
    let values = page.split("```").find_map(|block| block.strip_prefix("yaml\nconfig:")).expect("its example");
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(file.path(), format!("config:{values}")).expect("a file can be written");
    file
}

fn follows_the_platform_and_the_settings(kubernetes: &Kubernetes, chart: &str) {
    let (values, file) = (documented_values(), tempfile::NamedTempFile::new().expect("a temporary file"));
    let manifests = |options: &str| kubernetes.ok(&format!("helm template highwater {chart} {options}"));
    let variables = "extraEnv[0].name=TZ,extraEnv[0].value=UTC,extraEnvFrom[0].secretRef.name=otel";
    let documented = manifests(&format!("-f {} --set {variables}", values.path().display()));
    std::fs::write(file.path(), &documented).expect("a file can be written");
    kubernetes.ok(&format!("kubectl apply --dry-run=server --validate=strict -f {}", file.path().display()));
    for part in ["HIGHWATER_HTTP__PATH_PREFIX", "/etc/highwater/kubernetes", "name: TZ", "runAsUser: 10001", "h2c"] {
        assert!(documented.contains(part), "{part}: {documented}");
    }
    for options in ["--set security.userId=null", "--api-versions security.openshift.io/v1"] {
        assert!(!manifests(options).contains("10001"), "{options}");
    }
    assert!(manifests("--set security.certificateSecret=tls").contains(r#""*.highwater-nodes.default.svc""#));
    let encrypted = manifests("--set settings.tls.certificate=/etc/own/tls.crt");
    assert!(encrypted.contains("scheme: HTTPS") && !encrypted.contains("h2c"), "{encrypted}");
}

/// Returns whether the first pod passes its probes for liveness and readiness, by the same requests that Kubernetes makes.
fn probes(kubernetes: &Kubernetes) -> (bool, bool) {
    let pod = kubernetes.run("kubectl get pod -n shop highwater-0 -o json").stdout;
    let Ok(pod) = serde_json::from_slice::<Value>(&pod) else { return (false, false) };
    let passes = |probe: &str| {
        let path = text(&pod, &format!("/spec/containers/0/{probe}/httpGet/path"));
        let request = format!("kubectl get --raw /api/v1/namespaces/shop/pods/highwater-0:7480/proxy{path}");
        kubernetes.run(&request).status.success()
    };
    (passes("livenessProbe"), passes("readinessProbe"))
}
