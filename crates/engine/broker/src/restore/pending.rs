//! Holds values that have to wait for uploads, within bounded memory.

/// The oldest and the newest of the values that wait. The oldest is never replaced, so some value becomes ready however
/// quickly new ones follow.
#[derive(Debug)]
pub(crate) struct Pending<T> {
    oldest: Option<T>,
    newest: Option<T>,
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self { oldest: None, newest: None }
    }
}

impl<T> Pending<T> {
    pub(crate) fn push(&mut self, value: T) {
        if self.oldest.is_none() {
            self.oldest = Some(value);
        } else {
            self.newest = Some(value);
        }
    }

    /// Removes the newest value that is ready, and forgets an older one.
    pub(crate) fn take_ready(&mut self, is_ready: impl Fn(&T) -> bool) -> Option<T> {
        if let Some(newest) = self.newest.take_if(|value| is_ready(value)) {
            self.oldest = None;
            return Some(newest);
        }
        let oldest = self.oldest.take_if(|value| is_ready(value))?;
        self.oldest = self.newest.take();
        Some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_value_outlasts_newer_ones() {
        let mut pending = Pending::default();
        (1..=4).for_each(|value| pending.push(value));
        assert_eq!(pending.take_ready(|value| *value < 1), None);
        assert_eq!(pending.take_ready(|value| *value <= 3), Some(1));
        pending.push(5);
        assert_eq!(pending.take_ready(|_| true), Some(5));
        assert_eq!(pending.take_ready(|_| true), None);
    }
}
