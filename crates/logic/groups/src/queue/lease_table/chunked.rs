//! A growing array that never moves its elements.
//!
//! A `Vec` of many megabytes is copied when it doubles, and the allocator keeps the memory of its earlier sizes.

/// The number of elements in a chunk.
const CHUNK_LEN: usize = if cfg!(test) { 4 } else { 512 };

/// All chunks but the last are full, and none is empty.
#[derive(Debug)]
pub(super) struct ChunkedVec<T>(Vec<Vec<T>>);

impl<T> Default for ChunkedVec<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> ChunkedVec<T> {
    pub(super) fn len(&self) -> usize {
        self.0.last().map_or(0, |last| (self.0.len() - 1) * CHUNK_LEN + last.len())
    }

    pub(super) fn get(&self, index: usize) -> Option<&T> {
        self.0.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.0.get_mut(index / CHUNK_LEN)?.get_mut(index % CHUNK_LEN)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().flatten()
    }

    pub(super) fn push(&mut self, element: T) {
        if let Some(last) = self.0.last_mut().filter(|last| last.len() < CHUNK_LEN) {
            return last.push(element);
        }
        // The first chunk begins small, because most arrays stay so.
        let mut chunk = Vec::with_capacity(if self.0.is_empty() { 1 } else { CHUNK_LEN });
        chunk.push(element);
        self.0.push(chunk);
    }

    /// Keeps the first `len` elements.
    pub(super) fn truncate(&mut self, len: usize) {
        self.0.truncate(len.div_ceil(CHUNK_LEN));
        if let Some(last) = self.0.get_mut(len / CHUNK_LEN) {
            last.truncate(len % CHUNK_LEN);
            last.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_agrees_with_a_vec(changes in prop::collection::vec((0..8_u8, 0..20_usize), 0..100)) {
            let mut chunked = ChunkedVec::default();
            let mut model = Vec::new();
            for (kind, number) in changes {
                if kind == 0 {
                    chunked.truncate(number);
                    model.truncate(number);
                } else {
                    chunked.push(number);
                    model.push(number);
                }
                prop_assert_eq!(chunked.len(), model.len());
                prop_assert_eq!(chunked.get(number), model.get(number));
                prop_assert!(chunked.iter_mut().eq(model.iter_mut()));
            }
        }
    }
}
