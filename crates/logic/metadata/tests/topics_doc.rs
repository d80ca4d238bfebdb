//! Checks that the documentation of topic settings matches the table of settings.

use highwater_metadata::settings::{Setting, Unit};

#[test]
fn the_page_has_a_line_for_every_setting() {
    let page = include_str!("../../../../docs/concepts/topics.md");
    let lines: Vec<&str> = page.lines().filter(|line| line.starts_with("| `")).collect();
    let (unused, used): (Vec<Setting>, Vec<_>) =
        Setting::ALL.iter().partition(|one| one.definition().unit == Unit::Unused);
    unused.iter().for_each(|setting| assert!(page.contains(&format!("`{setting}`")), "{setting}"));
    assert_eq!(lines.len(), used.len());
    for (setting, line) in used.iter().zip(lines) {
        let definition = setting.definition();
        let default = definition.default.to_string();
        let max = if definition.max == u64::MAX >> 1 { String::new() } else { format!(" to {}", definition.max) };
        let range = match (definition.may_be_unlimited, max.as_str()) {
            (true, "") => format!("from {}, or -1", definition.min),
            (false, "") => format!("from {}", definition.min),
            (_, max) => format!("{}{max}", definition.min),
        };
        let range = match definition.unit {
            Unit::Replicas => format!("{range}, `majority`"),
            Unit::Fixed => format!("`{default}`"),
            Unit::Queues => "`none`, `interest`, `ack:G,H`".to_owned(),
            Unit::TimestampType => "`CreateTime`, `LogAppendTime`".to_owned(),
            Unit::OneOf(words) => format!("`{}`", words.join("`, `")),
            Unit::Policy => "`delete`, `compact`, `compact,delete`".to_owned(),
            Unit::Text => "one line".to_owned(),
            Unit::Ratio | Unit::Records | Unit::Unused | Unit::Bytes | Unit::Milliseconds => range,
        };
        let expected = format!("| `{}` | {default} | {range} | {} |", definition.name, definition.description);
        assert_eq!(line, expected);
    }
}
