//! Generated conditions select the same generated records as `jq` does. `HIGHWATER_SEED` chooses them.

use std::process::Command;

use highwater_notation::condition::{Condition, RecordParts};
use highwater_tests::{Dice, skip};
use serde_json::{Value, json};

const NUMBERS: [f64; 7] = [-10.0, -0.5, 0.0, 9.0, 9.25, 10.0, 1_000.0];
const WORDS: [&str; 10] = ["", "paid", "unpaid", "Paid", "a and b", "a or .n=1", "(", "it's", "\"q\\", "größe"];
const ORDERS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];

/// One condition in both languages. That for `jq` has all parentheses, so that it also checks our precedence.
struct Written {
    ours: String,
    jq: String,
}

fn record(dice: &mut Dice) -> Value {
    let mut record = json!({
        "n": dice.pick(&NUMBERS),
        "order": {"status": dice.pick(&WORDS)},
        "items": Vec::from_iter((0..dice.below(3)).map(|_| json!({"price": dice.pick(&NUMBERS)}))),
    });
    record.as_object_mut().unwrap().retain(|_, _| !dice.once_in(6));
    record
}

fn comparison(dice: &mut Dice) -> Written {
    let space = *dice.pick(&["", " "]);
    let operator = *dice.pick(&ORDERS);
    let number = json!(dice.pick(&NUMBERS));
    let word = json!(dice.pick(&WORDS));
    let (path, jq_path, operator, operand) = match dice.below(5) {
        0 => (".n", ".n", operator, number),
        1 => (".items.price", ".items[]?.price", operator, number),
        2 => (".items.1.price", ".items[1].price", operator, number),
        3 => (".order.status", ".order.status", operator, word),
        _ => (".order.status", ".order.status", *dice.pick(&["~", "!~"]), word),
    };
    let test = match operator {
        "~" => format!("contains({operand})"),
        "!~" => format!("contains({operand}) | not"),
        _ => format!(". {operator} {operand}"),
    };
    let text = match operand.as_str() {
        Some(word) if !word.is_empty() && word.chars().all(char::is_alphabetic) && dice.once_in(2) => word.to_owned(),
        Some(word) if !word.contains('\'') && dice.once_in(2) => format!("'{word}'"),
        _ => operand.to_string(),
    };
    Written {
        ours: format!("{path}{space}{operator}{space}{text}"),
        jq: format!("([{jq_path} | values] | any({test}))"),
    }
}

fn factor(dice: &mut Dice, depth: u32) -> Written {
    match dice.below(if depth == 0 { 2 } else { 4 }) {
        0 | 1 => comparison(dice),
        2 => {
            let inner = factor(dice, depth - 1);
            Written { ours: format!("not {}", inner.ours), jq: format!("({} | not)", inner.jq) }
        }
        _ => {
            let inner = condition(dice, depth - 1);
            Written { ours: format!("({})", inner.ours), jq: inner.jq }
        }
    }
}

fn joined(dice: &mut Dice, keyword: &str, part: impl Fn(&mut Dice) -> Written) -> Written {
    let parts = (0..dice.between(1..=2)).map(|_| part(dice));
    let (ours, jq): (Vec<_>, Vec<_>) = parts.map(|part| (part.ours, part.jq)).unzip();
    Written { ours: ours.join(keyword), jq: format!("({})", jq.join(keyword)) }
}

fn condition(dice: &mut Dice, depth: u32) -> Written {
    joined(dice, " or ", |dice| joined(dice, " and ", |dice| factor(dice, depth)))
}

#[test]
fn conditions_select_what_jq_selects() {
    let seed = std::env::var("HIGHWATER_SEED").map_or(1, |text| text.parse().unwrap());
    let dice = &mut Dice::new(seed);
    for _ in 0..20 {
        let records = Vec::from_iter((0..40).map(|_| record(dice)));
        let conditions = Vec::from_iter((0..50).map(|_| condition(dice, 2)));
        let programs = Vec::from_iter(conditions.iter().map(|written| format!("map({})", written.jq)));
        let program = format!("$records | [{}]", programs.join(","));
        let output = match Command::new("jq")
            .args(["-n", "--argjson", "records", &json!(records).to_string(), &program])
            .output()
        {
            Ok(output) => output,
            Err(error) => return skip("conditions beside jq", error),
        };
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let selected: Vec<Vec<bool>> = serde_json::from_slice(&output.stdout).unwrap();
        for (number, Written { ours, .. }) in conditions.iter().enumerate() {
            let condition: Condition = ours.parse().unwrap_or_else(|error| panic!("seed {seed}: {ours}: {error}"));
            for (index, value) in records.iter().map(Value::to_string).enumerate() {
                let holds = condition.holds(&RecordParts::new(None, Some(value.as_bytes()), []));
                assert_eq!(holds, selected[number][index], "seed {seed}: {ours} for {value}");
            }
        }
    }
}
