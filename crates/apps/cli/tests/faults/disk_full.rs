//! A disk that fills up: the node refuses records before the disk is full, still serves reads and deletes, and recovers
//! without a restart.
//!
//! Needs its own small filesystem, which only root can mount; otherwise the test prints SKIPPED.

use highwater_tests::cluster::SmallDisk;
use highwater_tests::skip;

use crate::fixture::{Fixture, until};

#[test]
fn a_full_disk_refuses_reads_deletes_and_recovers() {
    let Ok(disk) = SmallDisk::mount(96).inspect_err(|why| skip("a small disk", why)) else { return };
    let data = tempfile::tempdir_in(disk.path()).unwrap();
    let fixture = Fixture::on(data, &["--set", "data.free_bytes_min=16MiB"]);
    fixture.topic("big");
    fixture.topic("small");
    fixture.produce("small", b"before\n");

    let filled = fill(&fixture);
    // An idle log gives back the space that it has allocated ahead, which could take the disk above its floor again.
    std::fs::write(disk.path().join("other"), vec![0; 8 << 20]).unwrap();
    let kept = fixture.text(&["consume", "big", "--offset", "start", "--exit-at-end", "-f", "%S\\n"]).lines().count();
    assert!(kept >= filled.acknowledged, "acknowledged records are kept: {kept} of {filled:?}");
    assert!(kept <= filled.acknowledged + filled.unknown, "refused records are not stored: {kept} of {filled:?}");
    let produced = fixture.run_with(&["produce", "small", "--timeout", "3s"], b"meanwhile\n");
    assert!(produced.code == Some(1) && produced.stderr.contains("DISK_FULL"), "{produced:?}");

    fixture.run(&["topic", "delete", "big", "--yes"]).ok();
    let recovers = || fixture.run_with(&["produce", "small", "--timeout", "5s"], b"after\n").code == Some(0);
    until("the node accepts records again", recovers);
    assert_eq!(fixture.read("small"), b"before\nafter\n");

    let fixture = fixture.kill_and_restart_with(&["--set", "data.free_bytes_min=16MiB"]);
    assert_eq!(fixture.read("small"), b"before\nafter\n");
    // The node must release the filesystem before it is unmounted.
    drop(fixture);
}

/// The counts of a producer that filled the disk.
#[derive(Debug)]
struct Filled {
    acknowledged: usize,
    unknown: usize,
}

/// Produces more records than the disk can hold.
fn fill(fixture: &Fixture) -> Filled {
    let line = format!("{}\n", "x".repeat(99_999));
    let input = line.repeat(1_500);
    let full = fixture.run_with(&["produce", "big", "--timeout", "4s"], input.as_bytes());
    assert_eq!(full.code, Some(1), "{}", full.stderr);
    let words: Vec<&str> = full.stderr.split_whitespace().collect();
    let before = |pair: [&str; 2]| -> usize {
        let at = words.windows(2).position(|words| words == pair).unwrap();
        words[at - 1].parse().unwrap()
    };
    let mut acknowledged = before(["records", "acknowledged,"]);
    assert!((300..1_000).contains(&acknowledged), "{acknowledged} records of 100 kB, on a disk of 96 MiB");
    assert!(before(["not", "stored,"]) > 0, "a full disk refuses records for certain: {}", full.stderr);
    let mut unknown = before(["possibly", "stored"]);
    // On a busy machine, the first failure may be a timeout before the disk is full.
    loop {
        let one = fixture.run_with(&["produce", "big", "--timeout", "4s"], line.as_bytes());
        match one.code {
            Some(0) => acknowledged += 1,
            _ if one.stderr.contains("DISK_FULL") => return Filled { acknowledged, unknown },
            _ => unknown += 1,
        }
    }
}
