//! The first user of a cluster and the virtual host that the settings name.
//!
//! Invariant: a new password is in its file before the user exists, so it cannot be lost in between.
#![allow(
    clippy::disallowed_methods,
    reason = "the password is a file of the operator; only data is on the node's disk"
)]

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join;
use highwater_runtime as runtime;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::Running;
use highwater_service::login::new_password;
use highwater_storage::FIRST_PASSWORD;
use highwater_types::text_file;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::config::{AuthConfig, Config};

/// The pause before another attempt, for instance while the cluster is being upgraded.
const RETRY: Duration = Duration::from_secs(5);
/// The time for which a starting node waits for the user.
const PATIENCE: Duration = Duration::from_secs(5);

/// The password, and the file that was written for it, if it is a new one.
type Password = (String, Option<PathBuf>);

/// Creates the user that the settings name, if the cluster has no administrator, and the secret of the nodes. Waits for
/// them a moment, so that a node that is ready also has its user, and can forward requests.
pub(crate) async fn begin(config: &Config, service: &Running, shutdown: &Shutdown) {
    let (created, user) = oneshot::channel();
    let creating = create(config.auth.clone(), config.data.dir.clone(), service.clone(), shutdown.clone());
    let (service, stop, vhost) = (service.clone(), shutdown.requested(), config.amqp.create_vhost.clone());
    shutdown.spawn(async move {
        creating.await;
        tokio::select! {
            () = stop => {}
            _ = join(service.ensure_node_secret(), create_vhost(&service, vhost)) => {}
        }
        let _nobody_waits = created.send(());
    });
    let _still_creating = timeout(PATIENCE, user).await;
}

async fn create(auth: AuthConfig, data_dir: PathBuf, service: Running, shutdown: Shutdown) {
    let Some(name) = auth.first_user.clone() else { return };
    let mut logged = None;
    while !shutdown.is_requested() {
        if service.has_admin() {
            if !service.has_user(&name) {
                tracing::info!("auth.first_user = {name} is ignored: the cluster has another administrator already");
            }
            return;
        }
        let (auth, dir) = (auth.clone(), data_dir.clone());
        let error = match runtime::blocking(move || password(&auth, &dir)).await {
            Ok(Ok((password, written))) => match service.create_first_user(&name, &password).await {
                Ok(true) => {
                    let place = written.map(|path| format!("; its password is in {}", path.display()));
                    tracing::info!("created the first user {name}{}", place.unwrap_or_default());
                    return;
                }
                // Another node was faster, with another password.
                Ok(false) => {
                    let _removed = written.map(std::fs::remove_file);
                    return;
                }
                Err(error) => error.to_string(),
            },
            Ok(Err(error)) => error.to_string(),
            Err(_stopping) => return,
        };
        if logged.as_ref() != Some(&error) {
            tracing::warn!("the first user {name} cannot be created yet, so nobody can log in: {error}");
            logged = Some(error);
        }
        tokio::select! {
            () = shutdown.requested() => return,
            () = tokio::time::sleep(RETRY) => {}
        }
    }
}

async fn create_vhost(service: &Running, name: Option<String>) {
    let Some(name) = name else { return };
    let mut logged = None;
    while let Err(error) = service.own_client().create_virtual_host(&name).await {
        if logged.as_ref() != Some(&error) {
            tracing::warn!("the virtual host {name:?} of amqp.create_vhost cannot be created: {error}");
            logged = Some(error);
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Reads the password of the operator, or writes a new one.
fn password(auth: &AuthConfig, data_dir: &Path) -> io::Result<Password> {
    let named = |path: &Path, error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    if let Some(given) = &auth.first_password {
        return Ok((given.0.clone(), None));
    }
    if let Some(path) = &auth.first_password_file {
        let password = std::fs::read(path).and_then(text_file::decode_password).map_err(|error| named(path, error))?;
        return Ok((password, None));
    }
    let (path, password) = (data_dir.join(FIRST_PASSWORD), new_password());
    let mut options = OpenOptions::new();
    let mut file =
        options.write(true).create(true).truncate(true).mode(0o600).open(&path).map_err(|error| named(&path, error))?;
    writeln!(file, "{password}").and_then(|()| file.sync_all()).map_err(|error| named(&path, error))?;
    Ok((password, Some(path)))
}
