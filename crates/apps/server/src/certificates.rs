//! The certificates of the server: read at the start, and again when their files change.

use std::time::Duration;

use highwater_net::{Tls, TlsError};
use highwater_runtime as runtime;
use highwater_runtime::clock::Clock;
use tokio::time::MissedTickBehavior;

use crate::config::Config;

/// The pause between two looks at the files.
const INTERVAL: Duration = Duration::from_secs(5);

/// Reads the certificates that the settings name, if any.
pub(crate) fn load(config: &Config) -> Result<Tls, TlsError> {
    config.tls.clone().map_or_else(|| Ok(Tls::default()), |tls| Tls::load(tls.files, tls.also_plain))
}

/// Lets certificates pass that are valid at the node's time, while that is not the system clock's.
pub(crate) fn use_clock(tls: &Tls, clock: Clock) {
    // A restarted node needs its certificates before any other node can confirm its time.
    tls.set_node_time(move || {
        clock.error_ms().map(|_| clock.real().trusted).or_else(|| clock.jump().map(|_| clock.own_time()))
    });
}

/// Uses new certificates for new connections as soon as their files change, until `stop`. Open connections go on with
/// the earlier ones. While the files cannot be used, the earlier certificates stay, and the log says why, once.
pub(crate) async fn follow(tls: Tls, stop: impl Future<Output = ()>) {
    tokio::pin!(stop);
    let mut ticks = tokio::time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut logged = None;
    while tls.is_on() {
        tokio::select! {
            biased;
            () = &mut stop => return,
            _ = ticks.tick() => {}
        }
        let files = tls.clone();
        match runtime::blocking(move || files.reload()).await {
            Ok(Ok(is_new)) => {
                if is_new {
                    tracing::info!("new certificates are in use");
                }
                logged = None;
            }
            Ok(Err(error)) => {
                let text = error.to_string();
                if logged.as_ref() != Some(&text) {
                    tracing::error!("the previous certificates stay in use, because {text}");
                }
                logged = Some(text);
            }
            Err(_stopping) => return,
        }
    }
}
