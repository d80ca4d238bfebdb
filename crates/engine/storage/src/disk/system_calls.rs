//! The system calls that no library offers safely. The only file of the product with `unsafe` code.
//!
//! Never: decides when a call is made, or what happens after a failure.
#![allow(unsafe_code)] // the workspace denies it everywhere else

use std::fs::File;
use std::io;
use std::sync::Once;

use memmap2::{Mmap, MmapOptions, UncheckedAdvice};

use super::bus_error;

/// Maps the first `length` bytes of a file. The caller keeps the invariants of [`super::map`].
pub(super) fn map(file: &File, length: usize) -> io::Result<Mmap> {
    explain_bus_errors();
    // The length is explicit because memmap2 would otherwise use the file's current length, and a segment grows later.
    // SAFETY: a map is unsound if the file shrinks under it or if bytes behind a live `&[u8]` change. Segments never
    // shrink while a view exists, and handed-out ranges are never rewritten (see the invariants in `map.rs`); the
    // lock file keeps a second broker out. Creating the map reads none of its bytes.
    unsafe { MmapOptions::new().len(length).map(file) }
}

/// Installs a handler that names the file when a page of a map cannot be read, since SIGBUS alone would not.
fn explain_bus_errors() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let signal = rustix::process::Signal::BUS.as_raw();
        // SAFETY: a signal handler may only do what is safe in one. `report` makes system calls on memory of its own
        // stack, takes no lock, allocates nothing, does not panic, and never returns; `si_addr` reads the field that is
        // valid for this signal.
        let registered = unsafe {
            signal_hook_registry::register_sigaction(signal, |info| bus_error::report(info.si_addr().addr()))
        };
        if let Err(error) = registered {
            tracing::warn!(%error, "cannot install the handler that explains a SIGBUS");
        }
    });
}

/// Removes the pages of a map from this process's page tables. The next access brings them back from the page cache.
pub(super) fn release_pages(map: &Mmap) {
    // SAFETY: the advice is unsafe because it discards the bytes of private or anonymous memory. This map is shared and
    // read-only, so its bytes are the file's, and a later access, also through an existing slice, reads the same bytes.
    let advised = unsafe { map.unchecked_advise(UncheckedAdvice::DontNeed) };
    if let Err(error) = advised {
        tracing::debug!(%error, "cannot release a map's pages");
    }
}

/// Asks for huge pages for memory that was not touched yet. A device takes such memory as a few long runs.
#[cfg(target_os = "linux")]
pub(super) fn advise_huge_pages(memory: &mut [std::mem::MaybeUninit<u8>]) {
    // SAFETY: the advice changes neither the contents of the memory nor the access to it.
    let advised =
        unsafe { rustix::mm::madvise(memory.as_mut_ptr().cast(), memory.len(), rustix::mm::Advice::LinuxHugepage) };
    if let Err(error) = advised {
        tracing::debug!(%error, "cannot use huge pages");
    }
}

/// A step of a write-back, with its flag for sync_file_range(2).
#[cfg(target_os = "linux")]
#[derive(Clone, Copy)]
pub(super) enum WriteBack {
    Await = 1,
    Start = 2,
}

/// Starts writing the dirty pages in a range of a file, or waits for those that are being written.
#[cfg(target_os = "linux")]
pub(super) fn write_back(file: &File, range: std::ops::Range<u64>, step: WriteBack) -> io::Result<()> {
    use std::ffi::{c_int, c_uint};
    use std::os::fd::AsRawFd;

    unsafe extern "C" {
        fn sync_file_range(descriptor: c_int, offset: i64, bytes: i64, flags: c_uint) -> c_int;
    }
    // A length of 0 would stand for the rest of the file.
    if range.is_empty() {
        return Ok(());
    }
    let offset = range.start.cast_signed();
    let bytes = (range.end - range.start).cast_signed();
    // SAFETY: sync_file_range(2) takes no pointer, and the borrow keeps the descriptor open.
    while unsafe { sync_file_range(file.as_raw_fd(), offset, bytes, step as c_uint) } != 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the allocator's free memory to the system. The C library does that by itself only for memory at the end of a
/// heap. After thousands of partitions were closed, it would keep hundreds of megabytes between small blocks that are
/// still used. Takes a few milliseconds per hundred megabytes, during which other threads may wait for memory.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub fn give_back_free_memory() {
    unsafe extern "C" {
        fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    // SAFETY: malloc_trim(3) may be called from any thread at any time, takes no pointer, and touches free memory only.
    let _was_any = unsafe { malloc_trim(0) };
}

/// Does nothing: other allocators return free memory by themselves.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub const fn give_back_free_memory() {}

/// Linux's asynchronous I/O, for which neither rustix nor the C library has wrappers.
#[cfg(target_os = "linux")]
pub(super) mod aio {
    use std::cell::Cell;
    use std::ffi::{c_long, c_ulong};
    use std::io::{self, ErrorKind, IoSlice};
    use std::os::fd::AsRawFd as _;
    use std::ptr;

    use crate::disk::DirectWrite;

    /// The most writes in the kernel at a time.
    const QUEUED_WRITES_MAX: usize = 128;
    /// `IOCB_CMD_PWRITEV` in linux/aio_abi.h.
    const WRITE_VECTORED: u16 = 8;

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

    /// What the kernel has done with a write.
    pub(in crate::disk) enum Outcome {
        /// It has refused direct I/O, or has written only a part.
        Incomplete,
        Written,
        Failed(io::Error),
    }

    fn checked(result: c_long) -> io::Result<usize> {
        usize::try_from(result).map_err(|_| io::Error::last_os_error())
    }

    /// The kernel's queue of requests. It is empty between the calls of [`Context::run`].
    #[derive(Debug)]
    pub(in crate::disk) struct Context(c_ulong);

    impl Context {
        pub(in crate::disk) fn open() -> io::Result<Self> {
            let mut context: c_ulong = 0;
            // SAFETY: io_setup(2) writes one number to `context`.
            checked(unsafe { libc::syscall(libc::SYS_io_setup, QUEUED_WRITES_MAX, &raw mut context) })?;
            Ok(Self(context))
        }

        /// Returns what has become of each write, when none is queued any more.
        pub(in crate::disk) fn run(&mut self, writes: &[DirectWrite], queued_bytes_max: u64) -> Vec<Outcome> {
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
            let accepted = unsafe { libc::syscall(libc::SYS_io_submit, self.0, requests.len(), requests.as_ptr()) };
            checked(accepted).unwrap_or(0)
        }

        /// Waits for this many completions, and returns those that are there.
        fn await_completions(&mut self, count: usize) -> Vec<Completion> {
            let mut completions = vec![Completion::default(); QUEUED_WRITES_MAX];
            let buffer = completions.as_mut_ptr();
            let no_timeout = ptr::null::<libc::timespec>();
            // SAFETY: io_getevents(2) writes at most as many completions as the buffer has room for.
            let found =
                unsafe { libc::syscall(libc::SYS_io_getevents, self.0, count, QUEUED_WRITES_MAX, buffer, no_timeout) };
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

    impl Drop for Context {
        fn drop(&mut self) {
            // SAFETY: io_destroy(2) takes no pointer.
            let _nothing_is_queued = unsafe { libc::syscall(libc::SYS_io_destroy, self.0) };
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
}
