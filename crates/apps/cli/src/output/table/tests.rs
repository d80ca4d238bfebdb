//! The exact look of tables: in a file, and on terminals of several widths.

use super::*;

fn narrow(table: &Table, columns: usize) -> String {
    let text = table.render(Page { columns: Some(columns), ..Page::PLAIN });
    let widest = text.lines().map(display_width).max().unwrap_or_default();
    assert!(widest <= columns, "{widest} columns:\n{text}");
    text
}

#[test]
fn columns_line_up_and_nothing_trails() {
    let table = Table::new(["TOPIC", "PARTITIONS"]).rows([("orders", 3), ("größe", 12), ("注文", 1)]);
    assert_eq!(table.render(Page::PLAIN), "TOPIC   PARTITIONS\norders  3\ngröße   12\n注文    1\n");
    assert_eq!(Table::default().render(Page::PLAIN), "");
}

#[test]
fn a_missing_value_is_a_dash_a_list_has_commas_and_a_cell_one_line() {
    let mut table = Table::default();
    table.row((None::<u64>, Some("x"), "", [1, 2], [0; 0], -3, "a\nb\tc\x1b[2J"));
    assert_eq!(table.render(Page::PLAIN), "-  x    1,2  -  -3  a b c [2J\n");
}

#[test]
fn a_long_text_is_cut_for_a_terminal_and_whole_in_a_file() {
    let reason = "the printer is on fire and cannot print this";
    let table = Table::new(["OFFSET", "REASON"]).cut(["REASON"]).rows([(6, reason), (17, "no paper")]);
    assert_eq!(table.render(Page::PLAIN), format!("OFFSET  REASON\n6       {reason}\n17      no paper\n"));
    assert_eq!(narrow(&table, 30), "OFFSET  REASON\n6       the printer is on fir…\n17      no paper\n");
    assert_eq!(narrow(&table, 60), table.render(Page::PLAIN), "it fits");
}

#[test]
fn a_name_goes_on_in_the_next_line() {
    let long = "payments-of-the-european-region";
    let table = Table::new(["TOPIC", "RECORDS"]).wrap(["TOPIC"]).rows([("jobs", 30), (long, 7)]);
    let shown =
        "TOPIC                  RECORDS\njobs                   30\npayments-of-the-       7\neuropean-region\n";
    assert_eq!(narrow(&table, 30), shown);
    let mut facts = Table::default();
    facts.row(("durability", "fsynced by a majority of the replicas"));
    assert_eq!(narrow(&facts, 36), "durability  fsynced by a majority of\n            the replicas\n");
}

#[test]
fn columns_without_a_value_go_first() {
    let table = Table::new(["NODE", "RACK", "BLOCKED", "READY", "TRIMMED"]).idle(["BLOCKED", "TRIMMED"]);
    let table = table.rows([(1, "-", 0, 0, 0), (2, "-", 0, 0, 0)]);
    assert!(table.render(Page::PLAIN).starts_with("NODE  RACK  BLOCKED  READY  TRIMMED\n"));
    assert!(narrow(&table, 30).starts_with("NODE  BLOCKED  READY  TRIMMED\n"));
    assert!(narrow(&table, 25).starts_with("NODE  BLOCKED  READY\n"));
    assert!(narrow(&table, 12).starts_with("NODE  READY\n"));
}

#[test]
fn what_still_does_not_fit_follows_below_with_the_names_of_its_rows() {
    let member = "highwater-consume-d5ad4261e16c41cc8a32996a1fef306b";
    let table = Table::new(["TOPIC", "PARTITION", "CURRENT", "LAG", "MEMBER"]).keys(2);
    let table = table.rows([("orders", 0, 57, 3, member), ("orders", 1, 73, 0, member)]);
    let shown = format!(
        "\
TOPIC   PARTITION  CURRENT  LAG
orders  0          57       3
orders  1          73       0

TOPIC   PARTITION  MEMBER
orders  0          {member}
orders  1          {member}
"
    );
    assert_eq!(narrow(&table, 80), shown);
    let wide = Table::new(["NAME", "B"]).rows([("x".repeat(90), 1)]);
    assert_eq!(wide.render(Page { columns: Some(80), ..Page::PLAIN }), wide.render(Page::PLAIN), "nothing helps");
}

#[test]
fn a_huge_value_does_not_blow_up_the_other_rows() {
    let table = Table::new(["KEY", "VALUE"]).cut(["KEY", "VALUE"]).rows([("k".repeat(1 << 20), 1), ("a".into(), 2)]);
    let plain = table.render(Page::PLAIN);
    assert!(plain.len() < (1 << 20) + 1_000 && plain.contains(&"k".repeat(1 << 20)));
    narrow(&table, 80);
}
