//! A node that is killed while it receives records: every acknowledged record is still stored, once and in order.

use std::io::{Read as _, Write as _};
use std::process::Child;
use std::time::{Duration, Instant};

use highwater_tests::line_start;

use crate::{Fixture, assert_same};

const LINES: u64 = 400_000;

/// Starts a producer and writes `input` to it in pieces, over a second or more, so that a crash happens in the middle.
fn produce(fixture: &Fixture, input: &[u8], arguments: &[&str]) -> Child {
    let mut producer = fixture.spawn(&[&["produce", "t", "--acks", "quorum"], arguments].concat());
    let mut pipe = producer.stdin.take().unwrap();
    let input = input.to_vec();
    std::thread::spawn(move || {
        for piece in input.chunks(16 * 1024) {
            // The pipe is closed once the producer has exited.
            if pipe.write_all(piece).is_err() {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    });
    producer
}

/// Waits until some of the records are written, but not all.
fn wait_for_records(fixture: &Fixture, producer: &mut Child) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let shown = fixture.json(&["topic", "describe", "t"]);
        let written = shown["partitions"][0]["high_watermark"].as_u64().unwrap();
        if written > LINES / 20 {
            assert!(written < LINES, "all records were written before the crash");
            return;
        }
        if producer.try_wait().unwrap().is_some() {
            panic!("the producer gave up before the crash: {}", finish(producer).1);
        }
        assert!(Instant::now() < deadline, "too few records were written: {written}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn finish(producer: &mut Child) -> (Option<i32>, String) {
    let mut said = String::new();
    producer.stderr.take().unwrap().read_to_string(&mut said).unwrap();
    (producer.wait().unwrap().code(), said)
}

#[test]
fn a_producer_outlives_a_crash_of_its_node_and_stores_every_record_once() {
    let fixture = Fixture::new();
    fixture.topic("t");
    let input = highwater_tests::text(LINES);
    let mut producer = produce(&fixture, &input, &[]);
    wait_for_records(&fixture, &mut producer);
    let setting = format!("grpc.listen={}", fixture.node.address());
    let fixture = fixture.kill_and_restart_with(&["--set", &setting]);
    let (code, said) = finish(&mut producer);
    assert_eq!(code, Some(0), "{said}");
    assert_same(&fixture.read("t"), &input);
}

#[test]
fn what_was_acknowledged_before_a_crash_is_there_after_it() {
    let fixture = Fixture::new();
    fixture.topic("t");
    let input = highwater_tests::text(LINES);
    // Long enough for a busy machine: the producer must not give up before the crash.
    let mut producer = produce(&fixture, &input, &["--timeout", "6s"]);
    wait_for_records(&fixture, &mut producer);
    let Fixture { node, data } = fixture;
    node.kill();
    let (code, said) = finish(&mut producer);
    assert_eq!(code, Some(1), "{said}");
    let acknowledged = acknowledged(&said);
    assert!(acknowledged > 0, "{said}");
    let fixture = Fixture::on(data, &[]);
    let kept = fixture.read("t");
    assert!(input.starts_with(&kept), "the records are in order, without duplicates or foreign records");
    let promised = line_start(&input, acknowledged);
    assert!(kept.len() >= promised, "{acknowledged} records were acknowledged: {promised} bytes, not {}", kept.len());
}

/// Returns the count in the producer's message: "…: 1234 records acknowledged, …".
fn acknowledged(said: &str) -> u64 {
    let words: Vec<&str> = said.split_whitespace().collect();
    let at = words.windows(2).position(|pair| pair[1].starts_with("acknowledged") && pair[0].starts_with("record"));
    words[at.unwrap_or_else(|| panic!("no count in: {said}")) - 1].parse().unwrap()
}
