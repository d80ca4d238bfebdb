//! The names of a list or a map, which differ between the protocols.

/// The names of a list or a map.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names {
    pub(crate) whole: &'static str,
    /// The name of each item in the Query protocol.
    pub(crate) item: &'static str,
    /// True if the Query protocol has the items without the whole around them.
    pub(crate) is_flat: bool,
}

impl Names {
    /// Names a list or a map of SQS.
    pub(crate) const fn flat(whole: &'static str, item: &'static str) -> Self {
        Self { whole, item, is_flat: true }
    }

    /// Names a list of SNS.
    pub(crate) const fn members(whole: &'static str) -> Self {
        Self { whole, item: "member", is_flat: false }
    }

    /// Names a map of SNS.
    pub(crate) const fn entries(whole: &'static str) -> Self {
        Self { whole, item: "entry", is_flat: false }
    }

    /// Returns the names of the key and of the value in an item of a map.
    pub(crate) fn of_pair(self) -> (&'static str, &'static str) {
        match (self.whole, self.item) {
            ("Tags" | "tags", _) => ("Key", "Value"),
            ("Attributes", "entry") => ("key", "value"),
            _ => ("Name", "Value"),
        }
    }
}
