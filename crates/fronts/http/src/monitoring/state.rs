//! The state that the pages show: the stage of the server, and the slots for pages of metrics.

use std::sync::{Arc, Mutex, PoisonError};

use highwater_service::front::Stage;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of metrics pages in flight: with many partitions, a page has megabytes.
const PAGES_MAX: usize = 2;

/// The state of the pages, as described in the module's documentation.
#[derive(Debug)]
pub(crate) struct PageState {
    stage: Mutex<Stage>,
    places: Arc<Semaphore>,
}

impl PageState {
    /// Creates the state of a starting server.
    pub(crate) fn new() -> Self {
        Self { stage: Mutex::new(Stage::Starting), places: Arc::new(Semaphore::new(PAGES_MAX)) }
    }

    pub(crate) fn stage(&self) -> Stage {
        *self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_stage(&self, stage: Stage) {
        *self.stage.lock().unwrap_or_else(PoisonError::into_inner) = stage;
    }

    /// Waits for a slot for a page, which is held until the page is sent. Returns `None` if the server stops.
    pub(crate) async fn place(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.places).acquire_owned().await.ok()
    }
}
