//! The pauses between a node's attempts at something that may succeed later.

use std::time::Duration;

/// A pause that doubles with each attempt, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    next: Duration,
    longest: Duration,
}

impl Backoff {
    pub const fn from_millis(first: u64, longest: u64) -> Self {
        Self { next: Duration::from_millis(first), longest: Duration::from_millis(longest) }
    }

    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.longest);
        pause
    }

    /// Makes the next pause, and returns its length.
    pub async fn wait(&mut self) -> Duration {
        let pause = self.next_pause();
        tokio::time::sleep(pause).await;
        pause
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn pauses_double_up_to_the_limit() {
        let mut backoff = super::Backoff::from_millis(10, 50);
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [10, 20, 40, 50, 50]);
    }
}
