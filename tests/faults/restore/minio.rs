//! An S3 server on the loopback address, with a dummy key.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use highwater_tests::cluster::ports;
use highwater_tests::http::Http;
use highwater_tests::wait::until;

const KEY: &str = "test";
pub(super) const SECRET: &str = "dummy-secret";

/// A server with the bucket `history`. It is killed when it is dropped.
pub(super) struct Minio {
    pub(super) address: String,
    process: Child,
    folder: tempfile::TempDir,
}

impl Minio {
    #[allow(clippy::disallowed_methods, reason = "the server takes a directory for a bucket")]
    pub(super) async fn start(programs: &Path) -> Self {
        let (folder, address) = (tempfile::tempdir().expect("a folder"), format!("127.0.0.1:{}", ports::free()));
        std::fs::create_dir_all(folder.path().join("data/history")).expect("a folder");
        let mut command = Command::new(programs.join("minio"));
        command.args(["server", "--address", &address, "--certs-dir", "certs", "data"]).current_dir(folder.path());
        command
            .env_clear()
            .env("HOME", folder.path())
            .envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|name| (name, "off")));
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("minio starts");
        let minio = Self { address, process, folder };
        until("minio listens", async || tokio::net::TcpStream::connect(&minio.address).await.is_ok()).await;
        until("minio serves", async || Http::new(&minio.address).get("/minio/health/cluster").await.status == 200)
            .await;
        minio
    }

    /// Returns a script that runs a program with the server's key, and with no other settings of AWS.
    pub(super) fn with_key(&self, program: &Path) -> PathBuf {
        let (home, script) = (self.folder.path(), self.folder.path().join("highwater"));
        let text = format!(
            "#!/usr/bin/env bash\nunset \"${{!AWS_@}}\"\n\
             HOME={home:?} AWS_ACCESS_KEY_ID={KEY} AWS_SECRET_ACCESS_KEY={SECRET} exec {program:?} \"$@\"\n"
        );
        // A child of another test would inherit a file that this process has open, and it could not be run then.
        let written =
            Command::new("sh").args(["-c", r#"printf %s "$0" >"$1" && chmod +x "$1""#, &text]).arg(&script).status();
        assert!(written.expect("sh runs").success());
        script
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}
