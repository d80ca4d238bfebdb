//! Checks that the links of the manual lead somewhere, and that its index is complete.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree")]

use std::path::{Path, PathBuf};

use highwater_tests::compose::root;

const OTHERS: [&str; 6] = [
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    "deploy/README.md",
    "clients/python/README.md",
    "clients/node/README.md",
];

/// Returns the pages at or below a path.
fn pages(path: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| pages(&entry.expect("it can be listed").path())).collect(),
        Err(_) => Vec::from_iter(path.extension().filter(|it| *it == "md").map(|_| path.to_owned())),
    }
}

fn pages_of(paths: &[&str]) -> Vec<PathBuf> {
    paths.iter().flat_map(|path| pages(&root().join(path))).collect()
}

fn text(page: &Path) -> String {
    std::fs::read_to_string(page).expect("the page can be read")
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
    let anchor_of =
        |title: &str| title.trim().to_lowercase().chars().filter(kept).collect::<String>().replace(' ', "-");
    text(page).lines().any(|line| line.starts_with('#') && anchor_of(line.trim_start_matches('#')) == anchor)
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for page in [pages_of(&["docs", "CONTRIBUTING.md", "bench/README.md"]), pages_of(&OTHERS)].concat() {
        let text = text(&page);
        let links = text.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(link, _)| link);
        for link in links.filter(|link| !link.contains("://")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.clone() } else { page.with_file_name(path) };
            if !target.exists() || !(anchor.is_empty() || has_heading(&target, anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn the_index_names_every_page() {
    let index = text(&root().join("docs/README.md")) + &text(&root().join("docs/adr/README.md"));
    for page in pages_of(&["docs"]) {
        let name = page.strip_prefix(root().join("docs")).unwrap().to_str().unwrap();
        assert!(name == "README.md" || index.contains(&format!("{})", name.trim_start_matches("adr/"))), "{name}");
    }
}
