//! Tests that are combined with `and`, `or` and `not`.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Expression<T> {
    Test(T),
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

impl<T> Expression<T> {
    /// Returns whether it holds. As in SQL, the result of a test may be unknown (`None`), and then so is its negation.
    pub(super) fn evaluate(&self, holds: &impl Fn(&T) -> Option<bool>) -> Option<bool> {
        let (parts, decisive) = match self {
            Self::Test(test) => return holds(test),
            Self::Not(inner) => return inner.evaluate(holds).map(|result| !result),
            Self::All(parts) => (parts, false),
            Self::Any(parts) => (parts, true),
        };
        let mut result = Some(!decisive);
        for part in parts {
            match part.evaluate(holds) {
                Some(found) if found == decisive => return Some(decisive),
                Some(_) => {}
                None => result = None,
            }
        }
        result
    }

    /// Returns whether it contains a test of some kind.
    pub(super) fn mentions(&self, is_wanted: &impl Fn(&T) -> bool) -> bool {
        match self {
            Self::Test(test) => is_wanted(test),
            Self::Not(inner) => inner.mentions(is_wanted),
            Self::All(parts) | Self::Any(parts) => parts.iter().any(|part| part.mentions(is_wanted)),
        }
    }

    /// Returns whether it can only hold if a test of some kind does.
    pub(super) fn requires(&self, is_wanted: &impl Fn(&T) -> bool) -> bool {
        match self {
            Self::Test(test) => is_wanted(test),
            Self::Not(_) => false,
            Self::All(parts) => parts.iter().any(|part| part.requires(is_wanted)),
            Self::Any(parts) => parts.iter().all(|part| part.requires(is_wanted)),
        }
    }
}
