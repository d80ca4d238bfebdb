//! Names on the simulated disk: the current folders, the folders on the medium, and the pending changes between them.
//!
//! Invariants:
//! - A change of names is atomic (a rename is never half visible), and the changes of each folder reach the medium in
//!   the order in which they were made.
//! - A file whose name never reached the medium is gone after a crash, even if its bytes were synced.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Component, Path};
use std::sync::{Arc, Mutex};

use super::contents::FileData;
use crate::disk::DirEntry;
use crate::files::if_exists;
use crate::locks::lock;
use crate::maps::set;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DirId(u64);

#[derive(Clone, Debug)]
pub(super) enum Node {
    File(Arc<Mutex<FileData>>),
    Dir(DirId),
}

#[derive(Debug, Default)]
struct Dir {
    live: BTreeMap<String, Node>,
    durable: BTreeMap<String, Node>,
}

/// Sets one name in one folder to a node, or removes it.
#[derive(Debug)]
struct Edit {
    dir: DirId,
    name: String,
    node: Option<Node>,
}

/// Edits that reach the medium atomically.
type Change = Vec<Edit>;

/// Resolved path: the folder and the last name.
pub(super) struct Place {
    dir: DirId,
    name: String,
}

#[derive(Debug)]
pub(super) struct Names {
    dirs: BTreeMap<DirId, Dir>,
    pending: Vec<Change>,
    next_dir: u64,
}

const ROOT: DirId = DirId(0);

impl Names {
    pub(super) fn new() -> Self {
        Self { dirs: BTreeMap::from([(ROOT, Dir::default())]), pending: Vec::new(), next_dir: 1 }
    }

    /// Resolves `path` to its folder and last name; the folder must exist.
    pub(super) fn place(&self, path: &Path) -> io::Result<Place> {
        let mut names = parts(path)?;
        let name = names.pop().ok_or(ErrorKind::InvalidInput)?;
        Ok(Place { dir: self.walk(&names)?, name })
    }

    /// Returns the folder with these names from the root down.
    fn walk(&self, names: &[String]) -> io::Result<DirId> {
        names.iter().try_fold(ROOT, |dir, name| self.folder(dir, name))
    }

    /// Returns the folder `name` inside `dir`.
    fn folder(&self, dir: DirId, name: &str) -> io::Result<DirId> {
        match self.live(dir, name) {
            Some(Node::Dir(inner)) => Ok(inner),
            Some(Node::File(_)) => Err(ErrorKind::NotADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    fn live(&self, dir: DirId, name: &str) -> Option<Node> {
        self.dirs.get(&dir)?.live.get(name).cloned()
    }

    /// Returns the node that currently has this name.
    pub(super) fn node(&self, place: &Place) -> Option<Node> {
        self.live(place.dir, &place.name)
    }

    pub(super) fn file(&self, path: &Path) -> io::Result<Arc<Mutex<FileData>>> {
        match self.node(&self.place(path)?) {
            Some(Node::File(data)) => Ok(data),
            Some(Node::Dir(_)) => Err(ErrorKind::IsADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let dir = self.dirs.get(&self.walk(&parts(path)?)?).ok_or(ErrorKind::NotFound)?;
        let entry =
            |(name, node): (&String, &Node)| DirEntry { name: name.clone(), is_dir: matches!(node, Node::Dir(_)) };
        Ok(dir.live.iter().map(entry).collect())
    }

    fn apply(&mut self, change: Change) {
        for Edit { dir, name, node } in &change {
            if let Some(dir) = self.dirs.get_mut(dir) {
                set(&mut dir.live, name.clone(), node.clone());
            }
        }
        self.pending.push(change);
    }

    /// Sets the name at `place` to `node`, or removes it. Not durable.
    pub(super) fn set(&mut self, place: Place, node: Option<Node>) {
        self.apply(vec![Edit { dir: place.dir, name: place.name, node }]);
    }

    /// Moves the node at `from` to `to`. Not durable.
    pub(super) fn rename(&mut self, from: Place, to: Place) -> io::Result<()> {
        let node = Some(self.node(&from).ok_or(ErrorKind::NotFound)?);
        self.apply(vec![
            Edit { dir: from.dir, name: from.name, node: None },
            Edit { dir: to.dir, name: to.name, node },
        ]);
        Ok(())
    }

    /// Creates an empty folder. Not durable.
    pub(super) fn create_dir(&mut self, place: Place) -> io::Result<DirId> {
        if self.node(&place).is_some() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let dir = DirId(self.next_dir);
        self.next_dir += 1;
        self.dirs.insert(dir, Dir::default());
        self.set(place, Some(Node::Dir(dir)));
        Ok(dir)
    }

    /// Creates the folder and its parents, durably.
    pub(super) fn create_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let mut dir = ROOT;
        for name in parts(path)? {
            dir = match if_exists(self.folder(dir, &name))? {
                Some(inner) => inner,
                None => {
                    let inner = self.create_dir(Place { dir, name })?;
                    self.sync_one(dir);
                    inner
                }
            };
        }
        Ok(())
    }

    /// Removes the folder and its contents, innermost first. Not durable.
    pub(super) fn remove_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let Some(dir) = if_exists(self.walk(&parts(path)?))? else { return Ok(()) };
        self.empty(dir);
        let place = self.place(path)?;
        self.set(place, None);
        Ok(())
    }

    fn empty(&mut self, dir: DirId) {
        let entries = self.dirs.get(&dir).map(|dir| dir.live.clone()).unwrap_or_default();
        for (name, node) in entries {
            if let Node::Dir(inner) = node {
                self.empty(inner);
            }
            self.apply(vec![Edit { dir, name, node: None }]);
        }
    }

    pub(super) fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        let dir = self.walk(&parts(path)?)?;
        self.sync_one(dir);
        Ok(())
    }

    /// Makes the changes in `dir` durable, together with all changes that must precede them: earlier changes of a
    /// folder that shares a rename with `dir`.
    fn sync_one(&mut self, dir: DirId) {
        let mut touched = BTreeSet::from([dir]);
        let mut due = Vec::new();
        let mut later = Vec::new();
        for change in std::mem::take(&mut self.pending).into_iter().rev() {
            if change.iter().any(|edit| touched.contains(&edit.dir)) {
                touched.extend(change.iter().map(|edit| edit.dir));
                due.push(change);
            } else {
                later.push(change);
            }
        }
        later.reverse();
        self.pending = later;
        due.into_iter().rev().for_each(|change| self.make_durable(change));
    }

    fn make_durable(&mut self, change: Change) {
        for Edit { dir, name, node } in change {
            if let Some(dir) = self.dirs.get_mut(&dir) {
                set(&mut dir.durable, name, node);
            }
        }
    }

    /// Makes all changes durable.
    pub(super) fn sync_all(&mut self) {
        std::mem::take(&mut self.pending).into_iter().for_each(|change| self.make_durable(change));
    }

    /// Returns the number of changes that are not durable.
    pub(super) fn pending_changes(&self) -> usize {
        self.pending.len()
    }

    /// Cuts the power after the first `kept` pending changes have reached the medium.
    pub(super) fn crash(&mut self, kept: usize) {
        for change in std::mem::take(&mut self.pending).into_iter().take(kept) {
            self.make_durable(change);
        }
        for dir in self.dirs.values_mut() {
            dir.live.clone_from(&dir.durable);
        }
        let mut reachable = BTreeSet::new();
        self.collect_dirs(ROOT, &mut reachable);
        self.dirs.retain(|dir, _| reachable.contains(dir));
    }

    fn collect_dirs(&self, dir: DirId, found: &mut BTreeSet<DirId>) {
        found.insert(dir);
        for node in self.dirs.get(&dir).into_iter().flat_map(|dir| dir.live.values()) {
            if let Node::Dir(inner) = node {
                self.collect_dirs(*inner, found);
            }
        }
    }

    /// Returns every file that has a name in memory, on the medium or in a pending change. The order is the same in
    /// every run.
    pub(super) fn files(&self) -> Vec<Arc<Mutex<FileData>>> {
        let mut files: Vec<Arc<Mutex<FileData>>> = Vec::new();
        let mut seen = BTreeSet::new();
        let pending = self.pending.iter().flatten().filter_map(|edit| edit.node.as_ref());
        let named = self.dirs.values().flat_map(|dir| dir.live.values().chain(dir.durable.values()));
        for node in named.chain(pending) {
            if let Node::File(data) = node
                && seen.insert(Arc::as_ptr(data) as usize)
            {
                files.push(Arc::clone(data));
            }
        }
        files
    }

    /// Returns the space that all files take.
    pub(super) fn reserved_bytes(&self) -> u64 {
        self.dirs.values().map(Dir::reserved_bytes).sum()
    }

    /// Returns the space that the files of one folder take.
    pub(super) fn reserved_bytes_in(&self, path: &Path) -> io::Result<u64> {
        let dir = self.dirs.get(&self.walk(&parts(path)?)?).ok_or(ErrorKind::NotFound)?;
        Ok(dir.reserved_bytes())
    }
}

impl Dir {
    fn reserved_bytes(&self) -> u64 {
        let bytes = |node: &Node| match node {
            Node::File(data) => lock(data).reserved_bytes,
            Node::Dir(_) => 0,
        };
        self.live.values().map(bytes).sum()
    }
}

/// Splits a path into its names from the root down. Relative paths also start at the root.
fn parts(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_string_lossy().into_owned()),
            Component::RootDir | Component::CurDir => {}
            Component::ParentDir | Component::Prefix(_) => return Err(ErrorKind::InvalidInput.into()),
        }
    }
    Ok(names)
}
