//! Options before the subcommand, and the look of every help page.

use super::*;

fn words(line: &str) -> Vec<OsString> {
    line.split(' ').map(OsString::from).collect()
}

fn arrange(line: &str) -> String {
    let words = with_options_last(words(line));
    words.iter().map(|word| word.to_str().unwrap()).collect::<Vec<_>>().join(" ")
}

#[test]
fn options_before_the_verb_are_its_own() {
    assert_eq!(arrange("highwater --server a:1 topic list"), "highwater topic list --server a:1");
    assert_eq!(arrange("highwater --server=a:1 -o json topic list"), "highwater topic list --server=a:1 -o json");
    assert_eq!(arrange("highwater --profile prod topic list"), "highwater topic list --profile prod");
    let work = "highwater --server a:1 queue work t -g g -- cat --server b:1";
    assert_eq!(arrange(work), "highwater queue work t -g g --server a:1 -- cat --server b:1");
    for same in ["highwater", "highwater --server", "highwater --help", "highwater topic list --server a:1"] {
        assert_eq!(arrange(same), same);
    }
}

#[test]
fn an_option_is_found_without_parsing_the_line() {
    let found = |line| option(&words(line), "--profile");
    assert_eq!(found("highwater topic list --profile prod"), Some("prod".to_owned()));
    assert_eq!(found("highwater topic --profile=prod list"), Some("prod".to_owned()));
    assert_eq!(found("highwater topic list --profile"), None);
    assert_eq!(found("highwater queue work t -- highwater --profile prod"), None);
}

/// Calls `check` with each subcommand of the tree, and its name.
fn each(command: &Command, path: &str, check: &mut impl FnMut(&Command, &str)) {
    let path = format!("{path} {}", command.get_name());
    check(command, path.trim());
    command.get_subcommands().for_each(|subcommand| each(subcommand, &path, check));
}

#[test]
fn the_tree_of_verbs_is_sound() {
    command(&Defaults::default()).debug_assert();
}

#[test]
fn the_first_page_has_every_verb_once() {
    let command = command(&Defaults::default());
    let mut shown: Vec<&str> = SECTIONS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
    let mut verbs: Vec<&str> = command.get_subcommands().map(Command::get_name).chain(["help"]).collect();
    shown.sort_unstable();
    verbs.sort_unstable();
    assert_eq!(shown, verbs);
}

#[test]
fn every_help_page_reads_well_in_eighty_columns() {
    let mut pages = 0;
    let mut command = command(&Defaults::default()).term_width(80);
    command.build();
    each(&command, "", &mut |command, path| {
        let mut command = command.clone().term_width(80);
        for page in [command.render_help(), command.render_long_help()].map(|page| page.to_string()) {
            pages += 1;
            for line in page.lines() {
                assert!(line.chars().count() <= 80, "{path} --help: {line}");
            }
        }
        let footer = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        for line in footer.lines() {
            let is_aligned = line.starts_with(' ');
            assert!(!is_aligned || line.chars().count() <= 80, "{path}: it breaks where nothing lines up: {line}");
            let ends = line.ends_with(['.', ':', '"']) || line.is_empty() || is_aligned;
            assert!(ends, "{path}: leave it to clap to break a paragraph: {line}");
        }
    });
    assert!(pages > 100, "{pages}");
}
