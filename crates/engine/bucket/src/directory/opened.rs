//! Objects as files below an open directory, which stays the same whatever happens to its path. Every call blocks.
//!
//! An upload is written to `KEY#NUMBER`, and gets its name when it is durable. No list shows such a file.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use object_store::PutPayload;
use rustix::fs::{self, AtFlags, CWD, Dir, FileType, Mode, OFlags};
use rustix::io::Errno;

const FOR_DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);
/// How often an upload creates its directory, which a deletion removes while it is empty.
const ATTEMPTS_MAX: u32 = 8;

pub(super) struct Opened(File);

/// The content of a directory, as keys.
#[derive(Default)]
pub(super) struct Entries {
    pub(super) directories: Vec<String>,
    files: Vec<String>,
}

impl Opened {
    /// Returns `None` if the directory does not exist.
    pub(super) fn at(path: &Path) -> io::Result<Option<Self>> {
        unless_absent(fs::openat(CWD, path, FOR_DIRECTORY, Mode::empty()).map(|fd| Self(fd.into())))
    }

    fn directory(&self, key: &str) -> io::Result<Self> {
        let key = if key.is_empty() { "." } else { key };
        Ok(Self(fs::openat(&self.0, key, FOR_DIRECTORY, Mode::empty())?.into()))
    }

    pub(super) fn file(&self, key: &str) -> io::Result<Option<File>> {
        unless_absent(fs::openat(&self.0, key, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).map(File::from))
    }

    pub(super) fn read(&self, key: &str) -> io::Result<Option<Vec<u8>>> {
        let mut content = Vec::new();
        Ok(self.file(key)?.map(|mut file| file.read_to_end(&mut content)).transpose()?.map(|_| content))
    }

    pub(super) fn entries(&self, key: &str) -> io::Result<Entries> {
        let mut entries = Entries::default();
        let Some(directory) = unless_absent(self.directory(key))? else { return Ok(entries) };
        for entry in Dir::read_from(&directory.0)? {
            let entry = entry?;
            let Some(name) = entry.file_name().to_str().ok().filter(|name| ![".", ".."].contains(name)) else {
                continue;
            };
            let kind = match entry.file_type() {
                FileType::Unknown | FileType::Symlink => {
                    unless_absent(fs::statat(&directory.0, name, AtFlags::empty()))?
                        .map(|found| FileType::from_raw_mode(found.st_mode))
                }
                kind => Some(kind),
            };
            let found = if key.is_empty() { name.to_owned() } else { format!("{key}/{name}") };
            match kind {
                Some(FileType::Directory) => entries.directories.push(found),
                Some(_) => entries.files.push(found),
                None => {}
            }
        }
        Ok(entries)
    }

    /// Returns the keys of all objects below a directory.
    pub(super) fn objects(&self, key: &str) -> io::Result<Vec<String>> {
        let Entries { directories, mut files } = self.entries(key)?;
        files.retain(|key| key.rsplit_once('#').is_none_or(|(_, attempt)| attempt.parse::<u32>().is_err()));
        for directory in directories {
            files.extend(self.objects(&directory)?);
        }
        Ok(files)
    }

    /// Stores an object durably. Returns false if it exists, and must not be replaced.
    pub(super) fn store(&self, key: &str, content: &PutPayload, replaces: bool) -> io::Result<bool> {
        let (parent, name) = split(key);
        let (directory, unfinished, mut file) = self.begin(parent, name)?;
        let at = &directory.0;
        let written = content.iter().try_for_each(|part| file.write_all(part)).and_then(|()| file.sync_all());
        drop(file);
        let named = written.and_then(|()| match replaces {
            true => Ok(fs::renameat(at, &unfinished, at, name)?),
            false => Ok(fs::linkat(at, &unfinished, at, name, AtFlags::empty())?),
        });
        if named.is_err() || !replaces {
            let _goes_with_the_object = fs::unlinkat(at, &unfinished, AtFlags::empty());
        }
        match named {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
            named => named.and_then(|()| at.sync_all()).map(|()| true),
        }
    }

    /// Creates the file of an upload, and returns it after its directory and its name.
    fn begin(&self, parent: &str, name: &str) -> io::Result<(Self, String, File)> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        for _ in 0..ATTEMPTS_MAX {
            let Some(directory) = unless_absent(self.create_directory(parent))? else { continue };
            for unfinished in unfinished_names(name) {
                match fs::openat(&directory.0, &unfinished, flags, Mode::from_raw_mode(0o666)) {
                    Ok(file) => return Ok((directory, unfinished, file.into())),
                    Err(Errno::EXIST) => {}
                    Err(Errno::NOENT) => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Err(Errno::NOENT.into())
    }

    fn create_directory(&self, key: &str) -> io::Result<Self> {
        match self.directory(key) {
            Err(error) if error.kind() == ErrorKind::NotFound && !key.is_empty() => {
                let (parent, name) = split(key);
                let parent = self.create_directory(parent)?;
                match fs::mkdirat(&parent.0, name, Mode::from_raw_mode(0o777)) {
                    Ok(()) | Err(Errno::EXIST) => parent.0.sync_all().and_then(|()| parent.directory(name)),
                    Err(error) => Err(error.into()),
                }
            }
            opened => opened,
        }
    }

    /// Removes an object, the uploads to its key during which a node was killed, and the directories that become empty.
    pub(super) fn remove(&self, key: &str) -> io::Result<()> {
        let (parent, name) = split(key);
        let directory = self.directory(parent)?;
        let unlink = |name: &str| fs::unlinkat(&directory.0, name, AtFlags::empty());
        unless_absent(unfinished_names(name).try_for_each(|name| unlink(&name)))?;
        unlink(name)?;
        directory.0.sync_all()?;
        self.remove_empty(parent);
        Ok(())
    }

    /// Removes a directory with all that it contains.
    pub(super) fn remove_all(&self, key: &str) -> io::Result<()> {
        let Entries { directories, files } = self.entries(key)?;
        for file in files {
            unless_absent(fs::unlinkat(&self.0, &file, AtFlags::empty()))?;
        }
        directories.iter().try_for_each(|directory| self.remove_all(directory))?;
        self.remove_empty(key);
        Ok(())
    }

    fn remove_empty(&self, mut key: &str) {
        while !key.is_empty() && fs::unlinkat(&self.0, key, AtFlags::REMOVEDIR).is_ok() {
            key = split(key).0;
        }
    }
}

/// Returns the directory and the name of a key.
fn split(key: &str) -> (&str, &str) {
    key.rsplit_once('/').unwrap_or(("", key))
}

fn unfinished_names(name: &str) -> impl Iterator<Item = String> {
    (1..u32::MAX).map(move |attempt| format!("{name}#{attempt}"))
}

pub(super) fn unless_absent<T>(result: Result<T, impl Into<io::Error>>) -> io::Result<Option<T>> {
    match result.map_err(Into::into) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
