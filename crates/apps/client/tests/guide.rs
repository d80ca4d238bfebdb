//! The page `docs/start/rust.md` begins with the same program as the README of the crate. The examples of both are compiled with the
//! documentation. The README of the repository shows a part of the example `quick_start`.

/// Returns the first program of a page.
fn first_program(page: &str) -> &str {
    let (_, program) = page.split_once("```rust,no_run\n").expect("a page has a program");
    program.split_once("```").expect("the program ends").0
}

#[test]
fn the_guide_and_the_readme_begin_with_the_same_program() {
    let readme = first_program(include_str!("../README.md"));
    assert!(readme.contains("fn main()"), "{readme}");
    assert_eq!(first_program(include_str!("../guide.md")), readme);
}

#[test]
fn the_readme_of_the_repository_shows_the_quick_start_example() {
    let (_, excerpt) = include_str!("../../../../README.md").split_once("```rust\n").expect("the page has Rust code");
    let (excerpt, _) = excerpt.split_once("```").expect("the code ends");
    let unindented = |code: &str| code.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    let example = unindented(include_str!("../examples/quick_start.rs"));
    assert!(excerpt.contains("send_and_wait") && example.contains(&unindented(excerpt)), "{excerpt}");
}
