//! Parses the first line of the input as a condition, and applies it to the rest as a record.
//!
//! Finds panics, positions outside of the text, conditions whose meaning changes in parentheses, and texts that are not
//! read back as they were written.
#![no_main]

use highwater_notation::condition::{Condition, DeadCondition, DeadTest, RecordParts, comparison_text};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let data = String::from_utf8_lossy(data);
    let (text, value) = data.split_once('\n').unwrap_or((&data, "{}"));
    let value = Some(value.as_bytes());
    let record = RecordParts::new(value, value, [("h", value)]);
    match text.parse::<Condition>() {
        Err(error) => assert!((1..=text.chars().count() + 1).contains(&error.position)),
        Ok(condition) => {
            let holds = condition.holds(&record);
            if let Ok(grouped) = format!("({text})").parse::<Condition>()
                && text.trim_end() == text
                && !text.contains(')')
            {
                assert_eq!(grouped.holds(&record), holds);
            }
        }
    }
    let _any_result = text.parse::<DeadCondition>();
    if !text.is_empty() {
        let read: DeadCondition = comparison_text("reason~", text).parse().unwrap();
        assert_eq!(read.only_test(), Some(&DeadTest::Reason(text.to_owned())));
    }
});
