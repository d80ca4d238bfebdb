//! The reference page of the settings, generated from the table.

use super::raw::{ConfigOption, OPTIONS};

const HEAD: &str = "\
# Node settings

A setting has the same name in all three places, and the later ones override the earlier ones:

| place | example |
|---|---|
| the file that `--config` names | `listen = \"0.0.0.0:7400\"` in the section `[grpc]` |
| an environment variable | `HIGHWATER_GRPC__LISTEN=0.0.0.0:7400` |
| a flag | `--set grpc.listen=0.0.0.0:7400` |

A node reads its settings when it starts, and refuses unknown ones. `highwater config` prints the resulting values and the
source of each. A section such as `[alone.grpc]` applies only to a node without `cluster.first_voters` and `cluster.join`.
[Topics](../concepts/topics.md) and [queues](../concepts/queues.md) have settings of their own.

<!-- Generated from crates/apps/server/src/config/raw.rs: HIGHWATER_UPDATE=1 cargo test --workspace the_reference_page -->
";

/// Returns the text of `docs/reference/settings.md`.
pub(super) fn page() -> String {
    let sections = OPTIONS.chunk_by(|one, other| one.section == other.section).map(|options| {
        let (section, rows) = (options.first().map_or("", |first| first.section), options.iter().map(row));
        format!("\n## {section}\n\n| setting | default | description |\n|---|---|---|\n{}", rows.collect::<String>())
    });
    HEAD.to_owned() + &sections.collect::<String>()
}

fn row(option: &ConfigOption) -> String {
    let lines: Vec<&str> = option.documentation.iter().map(|line| line.trim()).collect();
    format!("| `{}` | `{}` | {} |\n", option.key, option.default, escaped(&lines.join(" ")))
}

/// Escapes what Markdown would take for formatting, outside of code.
fn escaped(text: &str) -> String {
    let plain = |part: &str| part.replace('*', "\\*").replace('$', "\\$").replace('[', "\\[").replace('<', "\\<");
    let parts = text.split('`').enumerate().map(|(at, part)| if at % 2 == 0 { plain(part) } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("`").replace('|', "\\|")
}
