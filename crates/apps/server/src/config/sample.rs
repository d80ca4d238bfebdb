//! The sample file: every setting with its documentation and default, generated from the table.

use super::raw::OPTIONS;

/// Returns the text of `deploy/highwater.toml`.
pub fn sample() -> String {
    let mut text = String::from(
        "# Highwater: every setting with its default. Uncomment the ones that you change.\n\
         #\n\
         # Environment variables override this file: HIGHWATER_GRPC__LISTEN is grpc.listen. Flags override both.\n\
         # `highwater config` prints the resulting settings and the source of each value.\n\
         #\n\
         # A section such as [alone.grpc] has settings that apply only to a node on its own, one without\n\
         # `cluster.first_voters` and `cluster.join`. There they override the other sections of this file.\n",
    );
    let mut section = "";
    for option in OPTIONS {
        if option.section != section {
            section = option.section;
            text.push_str(&format!("\n[{section}]\n"));
        } else {
            text.push('\n');
        }
        for line in option.documentation {
            text.push_str(&format!("#{line}\n"));
        }
        text.push_str(&format!("# {} = {}\n", option.name, option.default));
    }
    text
}
