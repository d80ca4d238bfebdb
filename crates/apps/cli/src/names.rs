//! The names of an enum's values, for options and for the output alike.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

/// The values of an enum of the client library, each with its name and its help text.
pub(crate) struct Names<T: 'static>(pub(crate) &'static [(T, &'static str, &'static str)]);

impl<T: Copy + PartialEq + Send + Sync> Names<T> {
    /// Returns the name of a value, or `unknown` for a value of a newer server.
    pub(crate) fn name(&self, value: Option<T>) -> &'static str {
        self.0.iter().find(|(known, ..)| Some(*known) == value).map_or("unknown", |(_, name, _)| name)
    }

    /// Returns the value with this name.
    pub(crate) fn value(&self, name: &str) -> Option<T> {
        self.0.iter().find(|(_, known, _)| *known == name).map(|(value, ..)| *value)
    }

    /// Returns a parser for an option that accepts these names.
    pub(crate) fn parser(&'static self) -> impl TypedValueParser<Value = T> {
        self.parser_with(&[])
    }

    /// Does the same, and also accepts names that other tools have for the same values, as pairs of theirs and ours.
    pub(crate) fn parser_with(
        &'static self,
        others: &'static [(&'static str, &'static str)],
    ) -> impl TypedValueParser<Value = T> {
        let names = self.0.iter().map(|(_, name, help)| {
            let same = others.iter().filter(|(_, ours)| ours == name).map(|(theirs, _)| *theirs);
            PossibleValue::new(*name).help(*help).aliases(same)
        });
        let ours = move |name: String| {
            others.iter().find(|(theirs, _)| *theirs == name).map_or(name, |(_, ours)| (*ours).to_owned())
        };
        PossibleValuesParser::new(names).try_map(move |name| self.value(&ours(name)).ok_or("unknown name"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_selected_by_the_name_that_is_printed() {
        static NAMES: Names<u8> = Names(&[(1, "one", "The first"), (2, "two", "The second")]);
        for (value, name) in [(1, "one"), (2, "two")] {
            assert_eq!((NAMES.name(Some(value)), NAMES.value(name)), (name, Some(value)));
        }
        assert_eq!((NAMES.name(None), NAMES.name(Some(3)), NAMES.value("three")), ("unknown", "unknown", None));
    }
}
