//! The set-up of `docs/operate/security.md`: three nodes behind nginx with TLS and a path prefix, whose only users are those of an
//! identity provider. Every front and the console are used through each node. About 10 s.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "this test writes files and runs programs as an operator would")]

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use highwater_tests::binary::highwater_binary;
use highwater_tests::certificates::Certificates;
use highwater_tests::cluster::{Cluster, ports};
use highwater_tests::compose::root;
use highwater_tests::deploy::{Tools, installed};
use highwater_tests::issuer::{AUDIENCE, Issuer};
use highwater_tests::kafka_clients::{self, Tool};
use highwater_tests::run::highwater;
use highwater_tests::skip;
use highwater_tests::wait::until;
use serde_json::json;

/// The address from which `curl` connects, so that it differs from that of the proxy.
const CLIENT: &str = "127.0.0.5";

/// The cluster and what is in front of it.
struct Setup {
    cluster: Cluster,
    /// The certificates of the nodes, and that of the proxy, which is of another CA.
    private: Certificates,
    public: Certificates,
    /// The texts of the manual's configuration of nginx that are others on this machine.
    replacements: Vec<(String, String)>,
    https: u16,
    grpc: u16,
    kafka: [u16; 3],
    token: String,
}

/// A running nginx, which ends when this is dropped.
struct Nginx(Child);

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn shown(path: PathBuf) -> String {
    path.into_os_string().into_string().expect("a plain path")
}

fn output(command: &mut Command, input: &str) -> String {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it takes its input");
    let ran = child.wait_with_output().expect("it ends");
    let said = [ran.stdout, ran.stderr].map(|said| String::from_utf8_lossy(&said).into_owned());
    assert!(ran.status.success(), "{command:?}: {said:?}");
    said.into_iter().next().unwrap_or_default()
}

impl Setup {
    async fn start(issuer: &Issuer) -> Self {
        let (private, public) = (Certificates::create(), Certificates::create());
        let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
        let (https, grpc, kafka) = (ports::free(), ports::free(), [(); 3].map(|()| ports::free()));
        let mut replacements = vec![
            ("/etc/nginx/authority.crt".to_owned(), shown(private.file("authority.crt"))),
            ("/etc/nginx/broker".to_owned(), shown(public.file("localhost"))),
            ("listen 443 ".to_owned(), format!("listen 127.0.0.1:{https} ")),
            ("listen 7400 ".to_owned(), format!("listen 127.0.0.1:{grpc} ")),
        ];
        for (node, outside) in (1..).zip(kafka) {
            for (section, documented, outside) in [("grpc", 7402, grpc), ("kafka", 9094, outside)] {
                let inside = format!("127.0.0.1:{}", ports::free());
                let lines =
                    format!("listeners = ['proxy://{inside}']\nadvertised_listeners = ['proxy://127.0.0.1:{outside}']");
                cluster.add_settings(node, section, &lines);
                replacements.push((format!("node-{node}:{documented}"), inside));
            }
            replacements.push((format!("node-{node}:7480"), cluster.http_address(node).to_owned()));
            replacements.push((format!("listen 919{node} "), format!("listen 127.0.0.1:{outside} ")));
        }
        let mut settings = private.settings(false);
        settings.retain(|(key, _)| key != "tls.client_authority");
        let own = [
            ("auth.oidc_issuer", issuer.address.as_str()),
            ("auth.oidc_audience", AUDIENCE),
            ("auth.trusted_proxies", "127.0.0.1"),
            ("auth.audit_topic", "audit"),
            ("http.path_prefix", "/highwater"),
        ];
        settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        cluster.configure_all(&settings);
        cluster.start().await;
        let token = issuer.token(&json!({}));
        std::fs::write(public.file("token"), &token).expect("a file can be written");
        Self { cluster, private, public, replacements, https, grpc, kafka, token }
    }

    /// Starts nginx with the manual's configuration, in which all nodes but one are down for HTTP and gRPC.
    async fn nginx(&self, programs: &Path, through: u64) -> Nginx {
        let mut text = std::fs::read_to_string(root().join("deploy/nginx.conf")).expect("the example");
        for other in (1..=3).filter(|node| *node != through) {
            for port in [7480, 7402] {
                text = text.replace(&format!("node-{other}:{port};"), &format!("node-{other}:{port} down;"));
            }
        }
        let text = self.replacements.iter().fold(text, |text, (documented, here)| text.replace(documented, here));
        let files =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
        let text = text.replace("\nhttp {", &format!("\nhttp {{ access_log off; {}", files.concat()));
        let module = shown(programs.join("ngx_stream_module.so"));
        let text = format!(
            "load_module {module}; daemon off; master_process off; pid pid; error_log log; events {{}}\n{text}"
        );
        std::fs::write(self.private.file("nginx.conf"), text).expect("a file can be written");
        let mut nginx = Command::new(programs.join("nginx"));
        let mut nginx =
            Nginx(nginx.arg("-p").arg(self.private.folder()).args(["-c", "nginx.conf"]).spawn().expect("it starts"));
        until("nginx listens", async || {
            assert!(nginx.0.try_wait().expect("it can be asked").is_none(), "nginx has ended");
            // It writes this file after it has opened its ports.
            std::fs::read_to_string(self.private.file("pid")).is_ok_and(|pid| pid.trim() == nginx.0.id().to_string())
        })
        .await;
        nginx
    }

    /// Runs the command line over gRPC.
    fn cli(&self, line: &str, input: &str) -> String {
        let (ca, token) = (shown(self.public.file("authority.crt")), shown(self.public.file("token")));
        let words: Vec<&str> = ["--ca", &ca, "--token-file", &token].into_iter().chain(line.split(' ')).collect();
        highwater(&shown(highwater_binary()), &format!("127.0.0.1:{}", self.grpc), &words, input.as_bytes())
            .ok()
            .text()
            .to_owned()
    }

    /// Requests a path, which has to succeed. Keeps cookies, and follows redirects.
    fn curl(&self, path: &str, options: &[&str]) -> String {
        let (mut curl, jar) = (Command::new("curl"), self.public.file("cookies"));
        curl.args(["-sSL", "--fail-with-body", "--max-time", "60", "--noproxy", "*", "--interface", CLIENT])
            .args(options);
        curl.arg("--cacert").arg(self.public.file("authority.crt")).arg("-b").arg(&jar).arg("-c").arg(&jar);
        output(curl.arg(format!("https://127.0.0.1:{}{path}", self.https)), "")
    }

    fn kcat(&self, program: &Path, port: u16, options: &str, input: &str) -> String {
        let (ca, token) = (shown(self.public.file("authority.crt")), &self.token);
        let login = format!(
            "security.protocol=sasl_ssl ssl.ca.location={ca} sasl.mechanism=PLAIN sasl.username=ann sasl.password={token}"
        );
        let mut kcat = Command::new(program);
        kcat.args(["-b", &format!("127.0.0.1:{port}"), "-m", "60"])
            .args(login.split(' ').map(|setting| format!("-X{setting}")));
        output(kcat.args(options.split(' ')), input)
    }
}

fn values_after<'a>(page: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
    page.split(start).skip(1).filter_map(|rest| rest.split('"').next())
}

/// Logs in, creates a topic with a partition on each node, and follows every link of its page.
fn use_the_console(setup: &Setup, topic: &str) {
    let _no_earlier_session = std::fs::remove_file(setup.public.file("cookies"));
    let page = setup.curl("/highwater", &[]);
    let token = values_after(&page, r#"name="token" value=""#).next().expect("a form");
    let action = values_after(&page, r#" action=""#).next().expect("a form");
    let page = setup.curl(action, &["-d", &format!("token={token}&password={}", setup.token)]);
    assert!(page.contains("Log out ann"), "{page}");
    let cookies = std::fs::read_to_string(setup.public.file("cookies")).expect("curl keeps them");
    assert!(
        cookies.lines().any(|line| line.contains("\t/highwater\tTRUE\t") && line.contains("highwater_session")),
        "{cookies}"
    );
    let form = format!("token={token}&topic={topic}&partitions=3&replicas=3");
    let page = setup.curl("/highwater/console/topic/create", &["-d", &form]);
    assert!(page.contains(topic), "{page}");
    for link in values_after(&page, " href=\"").chain(values_after(&page, " src=\"")).filter(|link| *link != "#content")
    {
        setup.curl(&link.replace("&amp;", "&"), &[]);
    }
}

fn use_every_front(setup: &Setup, kcat: Option<(&Path, u16)>, topic: &str) {
    let bearer = format!("Authorization: Bearer {}", setup.token);
    let api = |path: &str, options: &[&str]| {
        setup.curl(&format!("/highwater/v1/{path}"), &[&["-H", &bearer], options].concat())
    };
    let mut sent = Vec::new();
    for partition in 0..3 {
        sent.extend(["grpc", "http"].map(|front| format!("{front}-{partition}")));
        setup.cli(&format!("produce {topic} --partition {partition}"), &format!("grpc-{partition}\n"));
        let message = ["-H", "Content-Type: text/plain", "-d", &format!("http-{partition}")];
        api(&format!("topics/{topic}/messages?partition={partition}"), &message);
        if let Some((program, port)) = kcat {
            sent.push(format!("kafka-{partition}"));
            setup.kcat(program, port, &format!("-P -t {topic} -p {partition}"), &format!("kafka-{partition}\n"));
        }
    }
    let mut read = vec![
        setup.cli(&format!("consume {topic} --exit-at-end"), ""),
        setup.cli(&format!("consume {topic} --group invoice --from start --exit-at-end"), ""),
        setup.cli(&format!("queue work {topic} --group mail --exit-when-empty -- cat"), ""),
        api(&format!("topics/{topic}/events?from=start&max={}", sent.len()), &[]),
        setup.curl(&format!("/highwater/console/messages?topic={topic}"), &[]),
    ];
    read.extend(kcat.map(|(program, port)| setup.kcat(program, port, &format!("-C -t {topic} -e"), "")));
    for text in read {
        assert!(sent.iter().all(|value| text.contains(value)), "{sent:?}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_front_works_through_each_node_behind_nginx() {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let nginx = installed(Tools::Nginx, tools).inspect_err(|why| skip("three nodes behind nginx", why));
    let Ok(programs) = nginx else { return };
    let kcat = kafka_clients::installed(Tool::Kcat, tools).inspect_err(|why| skip("kcat behind nginx", why));
    let issuer = Issuer::start();
    let setup = Setup::start(&issuer).await;
    let socket = |node| format!("unix:{}", shown(setup.cluster.data(node).join("local.sock")));
    let local =
        |node, words: &[&str]| highwater(&shown(highwater_binary()), &socket(node), words, b"").ok().text().to_owned();
    local(1, &["acl", "allow", "ann", "all", "topic:*", "group:*", "cluster"]);
    for (node, port) in (1..).zip(setup.kafka) {
        until("the node knows the rules", async || local(node, &["acl", "list"]).contains("ann")).await;
        let (_nginx, topic) = (setup.nginx(&programs, node).await, format!("orders-{node}"));
        tokio::task::block_in_place(|| {
            use_the_console(&setup, &topic);
            use_every_front(&setup, kcat.as_deref().ok().map(|program| (program, port)), &topic);
        });
        let created = format!(r#""user":"ann","address":"{CLIENT}","operation":"create","resource":"topic:{topic}""#);
        until("the audit has the client's address", async || {
            setup.cli("consume audit --exit-at-end", "").contains(&created)
        })
        .await;
    }
    assert!(local(1, &["user", "list"]).contains("there are no users"));
}
