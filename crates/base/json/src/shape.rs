//! Measures JSON in one pass, without allocating.

/// The first node of a B-tree, which has room for eleven fields.
const OBJECT_BYTES: usize = 704;
/// The first allocation of a list, which has room for four items.
const LIST_BYTES: usize = 176;
/// A further item or field, with spare capacity and the smallest allocation for a text.
const ITEM_BYTES: usize = 96;
/// The most bytes of a tree for one byte of its text. An object needs five bytes: `{"":` and `}`.
pub(crate) const GROWTH_MAX: usize = OBJECT_BYTES.div_ceil(5);

/// What a text would become. For a text that is not JSON, this covers the part before the fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// The deepest nesting of lists and objects.
    pub depth: usize,
    /// Roughly the memory of its tree, apart from the texts in it.
    pub tree_bytes: usize,
}

impl Shape {
    pub fn of(json: &[u8]) -> Self {
        let mut shape = Self::default();
        let mut depth = 0_usize;
        let mut bytes = json.iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => skip_string(&mut bytes),
                b',' => shape.tree_bytes += ITEM_BYTES,
                b'[' | b'{' => {
                    depth += 1;
                    shape.depth = shape.depth.max(depth);
                    let is_empty = matches!(bytes.as_slice().trim_ascii_start(), [b']' | b'}', ..]);
                    if !is_empty {
                        shape.tree_bytes += if *byte == b'[' { LIST_BYTES } else { OBJECT_BYTES };
                    }
                }
                b']' | b'}' => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        shape
    }
}

fn skip_string(bytes: &mut std::slice::Iter<'_, u8>) {
    while bytes.find(|byte| matches!(byte, b'"' | b'\\')) == Some(&b'\\') {
        bytes.next();
    }
}
