//! What a person needs to know who starts a node with `docker run` alone: who may use it, and the next commands.
//!
//! Owns: the texts, and recognizing the container by the kernel's table of mounts. Docker mounts files of its own into
//! every container, from a folder that has the container's id; the host name may be anything.

use std::path::Path;

use crate::config::Config;

/// The table of the mounts that this process sees.
const MOUNTS: &str = "/proc/self/mountinfo";
/// Docker accepts the beginning of an id, and prints this many characters of it itself.
const SHORT_ID: usize = 12;

/// A container of Docker in which a node runs on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    id: String,
    /// Set if the data is in a volume without a name, which is used by this container only.
    is_volume_unnamed: bool,
    /// Set if the node was started on this data before.
    has_data: bool,
    /// The options with which commands log in, if a setting makes a first user.
    login: Option<String>,
}

impl Container {
    /// Returns the container of this process. `None` outside Docker, for a node that only this container can reach, and
    /// for one of several nodes, whose operator is not a newcomer.
    pub fn of_this_process(config: &Config) -> Option<Self> {
        let is_alone = config.cluster.first_voters.is_empty() && config.cluster.join.is_empty();
        if !is_alone || config.grpc.listen.ip().is_loopback() {
            return None;
        }
        let dir = &config.data.dir;
        let container = Self::of_mounts(&std::fs::read_to_string(MOUNTS).ok()?, dir)?;
        let login = config.auth.first_user.as_ref().map(|user| {
            if config.auth.first_password.is_some() {
                // No file has the password, and the node's own socket needs none.
                return format!(" --server unix:{}", dir.join(highwater_storage::LOCAL_SOCKET).display());
            }
            let file =
                config.auth.first_password_file.clone().unwrap_or_else(|| dir.join(highwater_storage::FIRST_PASSWORD));
            format!(" --user {user} --password-file {}", file.display())
        });
        Some(Self { has_data: dir.join("identity").exists(), login, ..container })
    }

    fn of_mounts(mounts: &str, data_dir: &Path) -> Option<Self> {
        let mounts = || mounts.lines().filter_map(mount);
        let (hostname, _) = mounts().find(|(_, place)| *place == Path::new("/etc/hostname"))?;
        let id = hash_below(hostname, "containers")?.get(..SHORT_ID)?.to_owned();
        let data =
            mounts().filter(|(_, place)| data_dir.starts_with(place)).max_by_key(|(_, place)| place.as_os_str().len());
        let is_volume_unnamed = data.is_some_and(|(source, _)| hash_below(source, "volumes").is_some());
        Some(Self { id, is_volume_unnamed, has_data: false, login: None })
    }

    /// Returns what to say before anything else; nothing if clients need a login.
    pub const fn warning(&self) -> Option<&'static str> {
        match self.login {
            Some(_) => None,
            None => Some(
                "Anyone who can reach the published ports of this container can read, write and delete everything, \
                 unless the cluster has users.\nPublish them to this machine only, as in -p 127.0.0.1:7400:7400, or \
                 add -e HIGHWATER_AUTH__FIRST_USER=admin.",
            ),
        }
    }

    /// Returns the commands to try next, which need nothing but Docker.
    pub fn next_commands(&self) -> String {
        let commands = match self.has_data {
            false => ["topic create hello", "produce hello 'my first message'", "consume hello --exit-at-end"],
            // The topic may be there already.
            true => ["topic list", "group list", "cluster status"],
        };
        let mut text = "\nNext, in another terminal:\n\n".to_owned();
        for command in commands {
            let login = self.login.as_deref().unwrap_or_default();
            text.push_str(&format!("  docker exec {} highwater {command}{login}\n", self.id));
        }
        if self.is_volume_unnamed {
            text.push_str(
                "\nThe data is in an anonymous volume, so the next `docker run` starts without it. To keep it, add\n\
                 -v highwater:/var/lib/highwater.\n",
            );
        }
        text
    }
}

/// Returns the source and the place of a mount: the fourth and fifth field of its line.
fn mount(line: &str) -> Option<(&Path, &Path)> {
    let mut fields = line.split(' ').skip(3).map(Path::new);
    Some((fields.next()?, fields.next()?))
}

/// Returns the part of a path after the folder `parent`, if it is a name that Docker chose: 64 hexadecimal digits.
fn hash_below<'a>(path: &'a Path, parent: &str) -> Option<&'a str> {
    let mut parts = path.iter().filter_map(|part| part.to_str());
    parts.find(|part| *part == parent)?;
    parts.next().filter(|name| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "3938dc440955c7187ed502b7863842782b7533d1816676fb76e40d1300faa587";

    fn mounts(volume: &str) -> String {
        format!(
            "138 111 0:41 / / rw,relatime - overlay overlay rw\n\
             159 138 254:0 /docker/containers/{ID}/hostname /etc/hostname rw - ext4 /dev/vda rw\n\
             161 138 254:0 /docker/volumes/{volume}/_data /var/lib/highwater rw master:7 - ext4 /dev/vda rw\n"
        )
    }

    fn found(mounts: &str) -> Option<Container> {
        Container::of_mounts(mounts, Path::new("/var/lib/highwater/data"))
    }

    #[test]
    fn the_commands_name_the_container() {
        let container = found(&mounts("highwater")).unwrap();
        let text = container.next_commands();
        assert_eq!(text.matches("\n  docker exec 3938dc440955 highwater ").count(), 3, "{text}");
        assert!(text.contains("topic create hello") && !text.contains("anonymous volume"), "{text}");
        let login = Some(" --user admin --password-file p".to_owned());
        let closed = Container { login, ..container.clone() };
        assert!(closed.next_commands().contains("highwater topic create hello --user admin --password-file p\n"));
        assert!(closed.warning().is_none() && container.warning().is_some());
        let again = Container { has_data: true, ..container }.next_commands();
        assert!(again.contains("highwater topic list\n") && !again.contains("create"), "{again}");
    }

    #[test]
    fn data_that_the_next_container_will_not_see_is_announced() {
        let text = found(&mounts(ID)).unwrap().next_commands();
        assert!(text.contains("-v highwater:/var/lib/highwater"), "{text}");
    }

    #[test]
    fn other_machines_are_no_containers() {
        assert_eq!(found("25 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n"), None);
        assert_eq!(found(&mounts("highwater").replace(ID, "short")), None);
        assert_eq!(found(""), None);
    }
}
