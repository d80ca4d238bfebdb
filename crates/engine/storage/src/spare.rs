//! A buffer that is kept between the calls of a background task.
//!
//! Such calls run on changing threads, and the allocator keeps freed memory for each thread. With a new buffer for each call,
//! a node would grow by one buffer for each of its threads.

use std::sync::Mutex;

use crate::locks::lock;

/// A buffer that has grown beyond this, for a large entry, is not kept.
const KEPT_BYTES_MAX: usize = 512 << 10;

pub(crate) struct Spare(Mutex<Vec<u8>>);

impl Spare {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Returns the empty buffer, or a new one while another caller has that.
    pub(crate) fn take(&self) -> Vec<u8> {
        std::mem::take(&mut *lock(&self.0))
    }

    pub(crate) fn put_back(&self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= KEPT_BYTES_MAX {
            buffer.clear();
            *lock(&self.0) = buffer;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_is_used_again_without_its_contents_unless_it_is_large() {
        let spare = Spare::new();
        spare.put_back(vec![7; 1_000]);
        spare.put_back(vec![7; KEPT_BYTES_MAX + 1]);
        let (first, second) = (spare.take(), spare.take());
        assert_eq!((first.len(), first.capacity(), second.capacity()), (0, 1_000, 0));
    }
}
