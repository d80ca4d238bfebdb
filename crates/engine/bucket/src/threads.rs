//! The threads that encrypt, copy and check what goes to the bucket and comes from it, and their clock.

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::Instant;

const CORES_PER_THREAD: usize = 4;
const THREADS_MAX: usize = 4;
/// The most threads for files and for the resolver.
const BLOCKING_THREADS_MAX: usize = 16;
/// This leaves uploads a quarter of a busy core. With less, they would fall behind the producers.
const NICE: i32 = 5;

pub(crate) struct Threads {
    pub(crate) handle: Handle,
    runtime: Option<Runtime>,
}

impl Threads {
    pub(crate) fn start() -> std::io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = Builder::new_multi_thread()
            .worker_threads((cores / CORES_PER_THREAD).clamp(1, THREADS_MAX))
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .thread_name("bucket")
            .on_thread_start(lower_priority)
            .enable_all()
            .build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // The last owner is usually a task, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Only Linux has a priority for each thread. Under systemd, the filter of our unit would kill the process for this call.
fn lower_priority() {
    if cfg!(target_os = "linux")
        && std::env::var_os("INVOCATION_ID").is_none()
        && rustix::process::getpriority_process(None).is_ok_and(|nice| nice < NICE)
    {
        let _is_optional = rustix::process::setpriority_process(None, NICE);
    }
}

/// Returns the time by which waits for the bucket are measured.
#[allow(clippy::disallowed_methods, reason = "the runtime's clock, which a simulation controls")]
pub fn now() -> Instant {
    Instant::now()
}
