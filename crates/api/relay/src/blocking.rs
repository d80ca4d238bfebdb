//! Whether the publishers of a connection are held back, and why.

use std::fmt;
use std::sync::{Arc, Mutex};

use highwater_api_core::locked;

/// Gets the reason when a connection becomes blocked, and `None` when that ends.
type Observer = Box<dyn Fn(Option<&str>) + Send>;

/// The state of one connection. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub struct Blocking(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    causes: usize,
    reason: Option<String>,
    observer: Option<Observer>,
}

/// The connection counts as blocked while one of these exists.
#[derive(Debug)]
pub struct Blocked(Blocking);

impl Blocking {
    /// Has each change reported: with the reason at its beginning, and with `None` at its end.
    pub fn observe(&self, observer: impl Fn(Option<&str>) + Send + 'static) {
        locked(&self.0).observer = Some(Box::new(observer));
    }

    /// Adds a cause. The reason of the first one is shown until the last one has ended.
    pub fn block(&self, reason: &str) -> Blocked {
        let mut state = locked(&self.0);
        state.causes += 1;
        if state.causes == 1 {
            state.change(Some(reason));
        }
        Blocked(self.clone())
    }

    /// Returns why the connection is blocked, if it is.
    pub fn reason(&self) -> Option<String> {
        locked(&self.0).reason.clone()
    }
}

impl State {
    fn change(&mut self, reason: Option<&str>) {
        self.reason = reason.map(str::to_owned);
        self.observer.iter().for_each(|observer| observer(reason));
    }
}

impl Drop for Blocked {
    fn drop(&mut self) {
        let mut state = locked(&self.0.0);
        state.causes -= 1;
        if state.causes == 0 {
            state.change(None);
        }
    }
}

impl fmt::Debug for Blocking {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Blocking").field(&self.reason()).finish()
    }
}
