//! `highwater completions`: the script that makes a shell complete command lines, and the answers to that shell.
//!
//! Owns: which names complete which argument. The script is short: at each Tab it calls this binary, with
//! `HIGHWATER_COMPLETE` set and the words of the line. So what is offered always fits the installed version, and the
//! names of topics and groups are those of the cluster that the line would reach.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Args, Command, ValueEnum};
use clap_complete::CompletionCandidate;
use clap_complete::engine::ArgValueCandidates;
use clap_complete::env::{Bash, CompleteEnv, EnvCompleter, Fish, Zsh};
use highwater_notation::shown::{is_active, shell_word};

use crate::args::{AccessArgs, ConnectArgs, DEFAULT_SERVER};
use crate::command::{Defaults, command, option};
use crate::error::CliError;
use crate::names_in_cluster::{ask, groups, queues, topic_settings, topics};
use crate::output::write_stdout;
use crate::profile::Profiles;

/// The variable that tells this binary to complete a line.
const VARIABLE: &str = "HIGHWATER_COMPLETE";
const NAME: &str = "highwater";

/// Arguments of `highwater completions`.
#[derive(Debug, Args)]
#[command(after_help = "\
Put one of these lines into your shell's startup file:
  source <(highwater completions bash)      ~/.bashrc
  source <(highwater completions zsh)       ~/.zshrc, after compinit
  highwater completions fish | source       ~/.config/fish/config.fish

The names of topics and groups are completed too, if the cluster answers within a second.")]
pub(crate) struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the script.
pub(crate) fn run(args: CompletionsArgs) -> Result<(), CliError> {
    let shell: &dyn EnvCompleter = match args.shell {
        Shell::Bash => &Bash,
        Shell::Zsh => &Zsh,
        Shell::Fish => &Fish,
    };
    let mut script = Vec::new();
    shell.write_registration(VARIABLE, NAME, NAME, NAME, &mut script).map_err(CliError::stdout)?;
    write_stdout(&String::from_utf8_lossy(&script))
}

/// Answers a shell that asks how a line may go on. Returns whether one did.
pub(crate) fn answer(words: &[OsString]) -> Result<bool, CliError> {
    // What follows `--` is the line.
    let line: Vec<OsString> = words.iter().skip_while(|word| *word != OsStr::new("--")).skip(1).cloned().collect();
    let folder = std::env::current_dir().ok();
    // The library removes the variable before it asks for names.
    let is_bash = std::env::var_os(VARIABLE).is_some_and(|shell| shell == "bash");
    let answered =
        CompleteEnv::with_factory(|| tree(&line, is_bash)).var(VARIABLE).try_complete(words, folder.as_deref());
    answered.map_err(|error| CliError::Usage(format!("the line cannot be completed: {error}")))
}

/// Returns the subcommands with the names that complete their arguments.
fn tree(line: &[OsString], is_bash: bool) -> Command {
    let defaults = Defaults::load(line).unwrap_or_default();
    let servers = match option(line, "--server") {
        Some(servers) => servers.split(',').map(str::to_owned).collect(),
        None => defaults.server.clone().unwrap_or_else(|| vec![DEFAULT_SERVER.to_owned()]),
    };
    let options = AccessArgs::OPTIONS;
    let access = options.map(|(name, id)| option(line, name).or_else(|| defaults.access.get(id).map(str::to_owned)));
    let connect = ConnectArgs::new(servers, AccessArgs::of(access));
    let line = line.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    with_names(command(&defaults), "", &Line { words: line, connect, is_bash })
}

fn with_names(command: Command, path: &str, line: &Line) -> Command {
    let command = command.mut_args(|arg| {
        // A hidden option is offered only where nothing else fits, or after a `-`.
        let is_hidden = arg.is_hide_set() || !arg.is_positional();
        let names = Names::of(path, &arg);
        let arg = arg.hide(is_hidden);
        let Some(names) = names else { return arg };
        let line = line.clone();
        arg.add(ArgValueCandidates::new(move || names.candidates(&line)))
    });
    command.mut_subcommands(|subcommand| {
        let path = format!("{path} {}", subcommand.get_name());
        with_names(subcommand, path.trim_start(), line)
    })
}

/// The line that is completed, and the cluster that it would reach.
#[derive(Clone, Debug)]
struct Line {
    words: Vec<String>,
    connect: ConnectArgs,
    is_bash: bool,
}

/// The names that complete an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Names {
    Topics,
    Groups,
    Queues,
    Profiles,
    TopicSettings { with_value: bool },
    NodeSettings,
}

impl Names {
    /// Returns the names for an argument of the subcommand at `path`.
    fn of(path: &str, arg: &Arg) -> Option<Self> {
        let is_queue = ["queue", "dlq", "group pause", "group resume"].iter().any(|start| path.starts_with(start));
        Some(match (arg.get_id().as_str(), path) {
            // A new name is not in the list.
            ("topic", "topic create") | ("name", "profile create") => return None,
            ("topic" | "topics", _) => Self::Topics,
            ("group", _) if is_queue => Self::Queues,
            ("group", _) => Self::Groups,
            ("config", "topic create" | "topic alter") => Self::TopicSettings { with_value: true },
            ("unset", "topic alter") => Self::TopicSettings { with_value: false },
            ("set", _) => Self::NodeSettings,
            ("profile", _) => Self::Profiles,
            ("name", path) if path.starts_with("profile") => Self::Profiles,
            _ => return None,
        })
    }

    fn candidates(self, line: &Line) -> Vec<CompletionCandidate> {
        let names = match self {
            Self::Profiles => Profiles::load().unwrap_or_default().iter().map(|(name, _)| name.to_owned()).collect(),
            Self::NodeSettings => {
                let options = highwater_server::config::OPTIONS;
                options.iter().map(|option| format!("{}=", option.key)).collect()
            }
            _ => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime.map(|runtime| runtime.block_on(self.of_cluster(line))).unwrap_or_default()
            }
        };
        // Other users choose the names of groups. One must not become an option, and only bash does not quote by itself.
        let offered = names.into_iter().filter(|name| !name.starts_with('-') && !name.contains(is_active));
        let words = offered.map(|name| if line.is_bash { shell_word(&name) } else { name });
        words.map(CompletionCandidate::new).collect()
    }

    async fn of_cluster(self, line: &Line) -> Vec<String> {
        let connect = &line.connect;
        match self {
            Self::Groups => ask(connect, groups).await,
            Self::Queues => {
                let mut found = ask(connect, queues).await;
                // Those of the topic on the line, if it is there already.
                if found.iter().any(|queue| line.words.contains(&queue.topic)) {
                    found.retain(|queue| line.words.contains(&queue.topic));
                }
                found.into_iter().map(|queue| queue.group).collect()
            }
            Self::TopicSettings { with_value } => {
                let names = ask(connect, topic_settings).await;
                names.into_iter().map(|name| if with_value { name + "=" } else { name }).collect()
            }
            _ => ask(connect, topics).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names that complete each argument of a subcommand.
    fn names(path: &str) -> Vec<(String, Names)> {
        let tree = command(&Defaults::default());
        let found = path.split(' ').fold(&tree, |command, word| command.find_subcommand(word).unwrap());
        found.get_arguments().filter_map(|arg| Some((arg.get_id().to_string(), Names::of(path, arg)?))).collect()
    }

    #[test]
    fn an_argument_is_completed_by_the_names_that_it_takes() {
        let one = |path: &str, id: &str| names(path).into_iter().find(|(found, _)| found == id).map(|(_, names)| names);
        for (path, id, expected) in [
            ("topic describe", "topic", Some(Names::Topics)),
            ("topic create", "topic", None),
            ("topic create", "config", Some(Names::TopicSettings { with_value: true })),
            ("server", "config", None),
            ("dev", "set", Some(Names::NodeSettings)),
            ("consume", "group", Some(Names::Groups)),
            ("group seek", "topics", Some(Names::Topics)),
            ("group pause", "group", Some(Names::Queues)),
            ("dlq redrive", "group", Some(Names::Queues)),
            ("produce", "profile", Some(Names::Profiles)),
            ("profile use", "name", Some(Names::Profiles)),
            ("profile create", "name", None),
        ] {
            assert_eq!(one(path, id), expected, "{path} {id}");
        }
    }
}
