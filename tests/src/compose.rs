//! Three nodes in containers, started with `deploy/docker-compose.yml`, that can be disconnected, killed and restarted.
//!
//! Owns: a docker-compose project with a unique name, and fixed addresses on its own network, so that this machine can
//! reach each node at the address that the node advertises.
//!
//! Invariant: its containers, volumes and network are removed when it is dropped. After a panic, their logs are
//! printed.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// The variables of `deploy/docker-compose.yml` for the ports that are published on this machine.
pub const PORT_VARIABLES: [&str; 15] = [
    "HIGHWATER_PORT_1",
    "HIGHWATER_PORT_2",
    "HIGHWATER_PORT_3",
    "HIGHWATER_HTTP_PORT_1",
    "HIGHWATER_HTTP_PORT_2",
    "HIGHWATER_HTTP_PORT_3",
    "HIGHWATER_KAFKA_PORT_1",
    "HIGHWATER_KAFKA_PORT_2",
    "HIGHWATER_KAFKA_PORT_3",
    "HIGHWATER_AMQP_PORT_1",
    "HIGHWATER_AMQP_PORT_2",
    "HIGHWATER_AMQP_PORT_3",
    "HIGHWATER_REDIS_PORT_1",
    "HIGHWATER_REDIS_PORT_2",
    "HIGHWATER_REDIS_PORT_3",
];

/// See the module's documentation.
#[derive(Debug)]
pub struct Compose {
    project: String,
    image: String,
    subnet: String,
    /// The values of `PORT_VARIABLES`.
    ports: [u16; PORT_VARIABLES.len()],
    folder: tempfile::TempDir,
}

/// Returns the root directory of the repository.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap_or(Path::new("."))
}

/// Checks that Docker and docker-compose are available.
///
/// # Errors
/// If one of them is not; the message names it.
pub fn available() -> Result<(), String> {
    for (program, argument) in [("docker", "info"), ("docker-compose", "version")] {
        match Command::new(program).arg(argument).output() {
            Ok(output) if output.status.success() => {}
            Ok(output) => return Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
            Err(error) => return Err(format!("{program}: {error}")),
        }
    }
    Ok(())
}

/// Returns the image under test. It is built from this source tree with `deploy/image`, once, unless `HIGHWATER_IMAGE`
/// names one.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn image() -> String {
    static IMAGE: OnceLock<String> = OnceLock::new();
    IMAGE.get_or_init(build_image).clone()
}

fn build_image() -> String {
    if let Ok(image) = std::env::var("HIGHWATER_IMAGE") {
        return image;
    }
    let image = "highwater-test".to_owned();
    let mut build = Command::new(root().join("deploy/image"));
    // The binary under test behaves like a static one, and saves another build.
    build.arg(&image).env("HIGHWATER_BINARY", crate::binary::highwater_binary()).current_dir(root());
    let built = build.output().expect("deploy/image runs");
    assert!(built.status.success(), "deploy/image: {}", String::from_utf8_lossy(&built.stderr));
    image
}

impl Compose {
    /// Creates a project without starting its containers. With a directory as `bucket`, all topics have tiered storage.
    ///
    /// # Panics
    /// If its files cannot be written.
    #[must_use]
    pub fn new(image: &str, bucket: Option<&Path>) -> Self {
        static PROJECTS: AtomicU32 = AtomicU32::new(0);
        let number = std::process::id() * 8 + PROJECTS.fetch_add(1, Ordering::Relaxed);
        // A random private network with 256 addresses, so that two runs rarely collide.
        let subnet = format!("10.{}.{}", 200 + number % 50, number / 50 % 256);
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut text =
            format!("networks:\n  default:\n    ipam:\n      config: [{{subnet: {subnet}.0/24}}]\nservices:\n");
        for node in 1..=3 {
            let address = format!("{subnet}.{}", 10 + node);
            text.push_str(&format!(
                "  node-{node}:\n    restart: \"no\"\n    networks: {{default: {{ipv4_address: {address}}}}}\n    \
                 environment:\n      HIGHWATER_NODE__ADVERTISED: \"{address}:7400\"\n"
            ));
            text.extend(bucket.map(Path::display).map(|bucket| {
                format!(
                    "      HIGHWATER_BUCKET__URL: /bucket\n      HIGHWATER_TOPIC__DEFAULT_REMOTE_STORAGE: \"true\"\n    \
                     volumes: [\"{bucket}:/bucket\"]\n"
                )
            }));
        }
        std::fs::write(folder.path().join("override.yml"), text).expect("a file can be written");
        // Free ports, so that runs do not collide.
        let ports = PORT_VARIABLES.map(|_| crate::cluster::ports::free());
        Self { project: format!("highwater-test-{number}"), image: image.to_owned(), subnet, ports, folder }
    }

    /// Returns the addresses of the nodes for Kafka clients on this machine.
    #[must_use]
    pub fn kafka_addresses(&self) -> Vec<String> {
        self.ports.iter().skip(6).take(3).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the addresses of the first node on this machine for HTTP, Kafka, AMQP and Redis.
    #[must_use]
    pub fn protocol_addresses(&self) -> Vec<String> {
        self.ports.iter().skip(3).step_by(3).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the addresses of the nodes for AMQP clients on this machine.
    #[must_use]
    pub fn amqp_addresses(&self) -> Vec<String> {
        self.ports.iter().skip(9).take(3).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the addresses of the nodes for Redis's clients on this machine.
    #[must_use]
    pub fn redis_addresses(&self) -> Vec<String> {
        self.ports.iter().skip(12).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the address of a node for Kafka clients in the containers' network.
    #[must_use]
    pub fn kafka_address_inside(&self, node: u64) -> String {
        format!("{}.{}:9092", self.subnet, 10 + node)
    }

    /// Returns the addresses of the nodes for gRPC clients on this machine, as `deploy/docker-compose.yml` publishes
    /// them.
    #[must_use]
    pub fn published_addresses(&self) -> Vec<String> {
        self.ports.iter().take(3).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Returns the address of a node for gRPC clients in the containers' network, which this machine reaches, too.
    #[must_use]
    pub fn address(&self, node: u64) -> String {
        format!("{}.{}:7400", self.subnet, 10 + node)
    }

    fn compose(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new("docker-compose");
        let file: PathBuf = root().join("deploy/docker-compose.yml");
        command.arg("-p").arg(&self.project).arg("-f").arg(file).arg("-f").arg(self.folder.path().join("override.yml"));
        command.env("HIGHWATER_IMAGE", &self.image);
        for (name, port) in PORT_VARIABLES.into_iter().zip(self.ports) {
            command.env(name, port.to_string());
        }
        command.args(arguments).output().expect("docker-compose runs")
    }

    /// Runs a docker-compose command that must succeed, and returns its standard output.
    ///
    /// # Panics
    /// If it fails.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> String {
        let output = self.compose(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "docker-compose {arguments:?}: {stderr}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn container(&self, node: u64) -> String {
        let name = format!("node-{node}");
        self.run(&["ps", "-q", &name]).trim().to_owned()
    }

    fn network(&self) -> String {
        format!("{}_default", self.project)
    }

    /// Disconnects a node from the network: `docker network disconnect`.
    pub fn disconnect(&self, node: u64) {
        docker(&["network", "disconnect", &self.network(), &self.container(node)]);
    }

    /// Connects a node to the network again.
    pub fn connect(&self, node: u64) {
        let (address, alias) = (format!("{}.{}", self.subnet, 10 + node), format!("node-{node}"));
        docker(&["network", "connect", "--ip", &address, "--alias", &alias, &self.network(), &self.container(node)]);
    }
}

impl Drop for Compose {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = self.compose(&["logs", "--no-color", "--tail", "40"]).stdout;
            let _ = writeln!(std::io::stderr(), "{}", String::from_utf8_lossy(&logs));
        }
        let _ = self.compose(&["down", "-v", "--remove-orphans", "--timeout", "5"]);
    }
}

/// Runs a command of Docker that must succeed, and returns its standard output.
///
/// # Panics
/// If it fails.
#[track_caller]
pub fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().expect("docker runs");
    assert!(output.status.success(), "docker {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
