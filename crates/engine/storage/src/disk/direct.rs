//! Direct writes to many files at once, through Linux's asynchronous I/O. `io_uring` would do the same, but the default
//! seccomp profiles of container engines forbid it.
//!
//! Never: returns while the kernel is still writing, or makes anything durable.
#![allow(unsafe_code)] // rustix and the C library have no wrappers for these system calls

use std::cell::Cell;
use std::ffi::{c_long, c_ulong};
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::AsRawFd as _;
use std::ptr;

use super::{DirectWrite, FailedWrite};

/// The most writes in the kernel at a time.
const QUEUED_WRITES_MAX: usize = 128;
/// `IOCB_CMD_PWRITEV` in linux/aio_abi.h.
const WRITE_VECTORED: u16 = 8;
const TURN_OFF: &str = "set data.direct_writes = \"never\"";

/// `struct iocb` in linux/aio_abi.h.
#[repr(C)]
#[derive(Default)]
struct Request {
    tag: u64,
    /// The kernel writes the key.
    key_and_flags: Cell<u64>,
    operation: u16,
    priority: i16,
    descriptor: u32,
    slices: u64,
    slice_count: u64,
    position: u64,
    reserved: [u64; 2],
}

/// `struct io_event` in linux/aio_abi.h.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Completion {
    tag: u64,
    request: u64,
    /// The number of written bytes, or a negated error number.
    result: i64,
    unused: i64,
}

/// The kernel's queue of requests. It is empty between the calls of [`Queue::write`].
#[derive(Debug)]
pub(super) struct Queue {
    context: c_ulong,
    /// Set once the log has said that a write was refused.
    has_warned: bool,
}

/// What the kernel has done with a write.
enum Outcome {
    /// It has refused direct I/O, or has written only a part.
    Incomplete,
    Written,
    Failed(io::Error),
}

fn checked(result: c_long) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}

impl Queue {
    /// Returns `None` if a sandbox forbids the call, or if the limit that all processes of the machine share is reached.
    pub(super) fn open() -> Option<Self> {
        let mut context: c_ulong = 0;
        // SAFETY: io_setup(2) writes one number to `context`.
        let created = checked(unsafe { libc::syscall(libc::SYS_io_setup, QUEUED_WRITES_MAX, &raw mut context) });
        if let Err(error) = created {
            tracing::warn!(%error, "Linux refuses asynchronous I/O, so streams take the page cache; raise fs.aio-max-nr and restart, or {TURN_OFF}");
            return None;
        }
        tracing::info!("writing streams with direct I/O");
        Some(Self { context, has_warned: false })
    }

    /// Implements [`Disk::write_direct`](super::Disk::write_direct).
    pub(super) fn write(&mut self, writes: &[DirectWrite], queued_bytes_max: u64) -> Result<(), FailedWrite> {
        let outcomes = self.run(writes, queued_bytes_max);
        for (nth, (write, outcome)) in writes.iter().zip(outcomes).enumerate() {
            let written = match outcome {
                Outcome::Written => Ok(()),
                Outcome::Incomplete => {
                    if !std::mem::replace(&mut self.has_warned, true) {
                        tracing::warn!(
                            "Linux has refused a direct write, which took the page cache instead; if the node is slow, {TURN_OFF}"
                        );
                    }
                    write.through_page_cache()
                }
                Outcome::Failed(error) => Err(error),
            };
            written.map_err(|error| FailedWrite { nth, error })?;
        }
        Ok(())
    }

    fn run(&mut self, writes: &[DirectWrite], queued_bytes_max: u64) -> Vec<Outcome> {
        let slices: Vec<Vec<IoSlice<'_>>> = writes.iter().map(DirectWrite::slices).collect();
        let numbered = writes.iter().zip(&slices).enumerate();
        let requests: Vec<Request> =
            numbered.filter_map(|(nth, (write, slices))| request(nth, write, slices)).collect();
        let bytes_of = |tag: u64| writes.get(place(tag)).map_or(0, DirectWrite::bytes);
        let mut outcomes: Vec<Outcome> = writes.iter().map(|_| Outcome::Incomplete).collect();
        let mut rest = requests.as_slice();
        let mut queued = 0;
        let mut queued_bytes = 0;
        while !rest.is_empty() || queued > 0 {
            let mut fitting = Vec::new();
            let mut bytes = queued_bytes;
            for request in rest.iter().take(QUEUED_WRITES_MAX - queued) {
                if bytes > 0 && bytes + bytes_of(request.tag) > queued_bytes_max {
                    break;
                }
                bytes += bytes_of(request.tag);
                fitting.push(request);
            }
            if !fitting.is_empty() {
                // SAFETY: `slices` and `writes` outlive this loop, which ends only when nothing is queued.
                let accepted = unsafe { self.submit(&fitting) };
                queued += accepted;
                queued_bytes += fitting.iter().take(accepted).map(|request| bytes_of(request.tag)).sum::<u64>();
                // A request that is refused stays incomplete.
                rest = rest.get(accepted.max(1)..).unwrap_or_default();
            }
            let awaited = if rest.is_empty() { queued } else { queued.min(1) };
            for completion in self.await_completions(awaited) {
                queued -= 1;
                queued_bytes -= bytes_of(completion.tag);
                if let Some(outcome) = outcomes.get_mut(place(completion.tag)) {
                    *outcome = completion.outcome(bytes_of(completion.tag));
                }
            }
        }
        outcomes
    }

    /// Returns how many of the requests the kernel has accepted.
    ///
    /// # Safety
    /// The memory that the requests point to must stay unchanged until they have completed.
    unsafe fn submit(&mut self, requests: &[&Request]) -> usize {
        // SAFETY: io_submit(2) reads an array of pointers to requests. It writes only their keys.
        let accepted = unsafe { libc::syscall(libc::SYS_io_submit, self.context, requests.len(), requests.as_ptr()) };
        checked(accepted).unwrap_or(0)
    }

    /// Waits for this many completions, and returns those that are there.
    fn await_completions(&mut self, count: usize) -> Vec<Completion> {
        let mut completions = vec![Completion::default(); QUEUED_WRITES_MAX];
        let buffer = completions.as_mut_ptr();
        let no_timeout = ptr::null::<libc::timespec>();
        // SAFETY: io_getevents(2) writes at most as many completions as the buffer has room for.
        let found = unsafe {
            libc::syscall(libc::SYS_io_getevents, self.context, count, QUEUED_WRITES_MAX, buffer, no_timeout)
        };
        match checked(found) {
            Ok(found) => completions.truncate(found),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::Interrupted, "only invalid arguments make io_getevents fail");
                completions.clear();
            }
        }
        completions
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        // SAFETY: io_destroy(2) takes no pointer.
        let _nothing_is_queued = unsafe { libc::syscall(libc::SYS_io_destroy, self.context) };
    }
}

impl Completion {
    fn outcome(self, bytes: u64) -> Outcome {
        if self.result == bytes.cast_signed() {
            return Outcome::Written;
        }
        match i32::try_from(-self.result) {
            Ok(libc::EINVAL | ..=0) | Err(_) => Outcome::Incomplete,
            Ok(number) => Outcome::Failed(io::Error::from_raw_os_error(number)),
        }
    }
}

fn place(tag: u64) -> usize {
    usize::try_from(tag).unwrap_or(usize::MAX)
}

/// Returns `None` for a file without direct I/O.
fn request(nth: usize, write: &DirectWrite, slices: &[IoSlice<'_>]) -> Option<Request> {
    Some(Request {
        tag: nth as u64,
        operation: WRITE_VECTORED,
        descriptor: write.file.direct_descriptor()?.as_raw_fd().cast_unsigned(),
        // An `IoSlice` has the layout of an `iovec`.
        slices: slices.as_ptr().expose_provenance() as u64,
        slice_count: slices.len() as u64,
        position: write.position,
        ..Request::default()
    })
}

/// Asks for huge pages for memory that was not touched yet. A device takes such memory as a few long runs.
pub(super) fn advise_huge_pages(memory: &mut [std::mem::MaybeUninit<u8>]) {
    // SAFETY: the advice changes neither the contents of the memory nor the access to it.
    let advised =
        unsafe { rustix::mm::madvise(memory.as_mut_ptr().cast(), memory.len(), rustix::mm::Advice::LinuxHugepage) };
    if let Err(error) = advised {
        tracing::debug!(%error, "cannot use huge pages");
    }
}

/// Returns the size of a page of memory.
pub(super) fn page_bytes() -> usize {
    // SAFETY: sysconf(3) takes no pointer.
    checked(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(0)
}
