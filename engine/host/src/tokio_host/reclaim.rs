//! Frees the blocks of large removed files gradually.
//!
//! A file system frees a file's blocks at once when its last descriptor closes. That delays the syncs of all other
//! files, by tens of milliseconds if it also discards the blocks. A removed file therefore stays open here, and a
//! thread truncates it in small steps once no process has it open any more.

use std::{
    collections::VecDeque,
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::{Duration, Instant},
};

/// Smaller files are freed at once.
const MIN_FILE_BYTES: u64 = 4 << 20;
const MIN_STEP_BYTES: u64 = 1 << 20;
/// Steps grow so that the backlog takes at most this many.
const MAX_STEPS: u64 = 4096;
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// The delay before each look at a file. It also lets an `open` finish that has raced with the removal.
const DELAY: Duration = Duration::from_secs(1);
/// With less free space, files are freed at once.
const MIN_FREE_BYTES: u64 = 4 << 30;
/// Each pending file holds a descriptor.
const MAX_FILES: usize = 256;

/// The removed files of one host. Dropping it frees them at once.
#[derive(Default)]
pub(super) struct Reclaimer(Arc<Mutex<Backlog>>);

#[derive(Default)]
struct Backlog {
    files: VecDeque<Removed>,
    has_thread: bool,
}

struct Removed {
    file: File,
    bytes: u64,
    due: Instant,
}

fn lock(backlog: &Mutex<Backlog>) -> MutexGuard<'_, Backlog> {
    backlog.lock().expect("no panic under this lock")
}

impl Reclaimer {
    /// Removes a file. Its name is gone on return.
    pub(super) fn remove(&self, path: &Path) -> io::Result<()> {
        let large = fs::symlink_metadata(path)
            .ok()
            .filter(|found| found.is_file() && found.len() >= MIN_FILE_BYTES);
        let opened = large.and_then(|found| {
            let file = OpenOptions::new().write(true).open(path).ok()?;
            Some((file, found.len()))
        });
        fs::remove_file(path)?;

        // A file with another hard link keeps its content.
        if let Some((file, bytes)) = opened
            && file.metadata().is_ok_and(|found| found.nlink() == 0)
            && has_free_space(&file)
        {
            let due = Instant::now() + DELAY;
            self.push(Removed { file, bytes, due });
        }
        Ok(())
    }

    fn push(&self, removed: Removed) {
        let mut backlog = lock(&self.0);
        if !backlog.has_thread {
            let weak = Arc::downgrade(&self.0);
            let run = move || {
                while let Some(pause) = weak.upgrade().and_then(|backlog| step(&backlog)) {
                    thread::sleep(pause);
                }
            };
            let spawned = thread::Builder::new().name("reclaim".into()).spawn(run);
            backlog.has_thread = spawned.is_ok();
        }
        if backlog.has_thread && backlog.files.len() < MAX_FILES {
            backlog.files.push_back(removed);
        }
    }
}

/// Works on the first file. Returns the pause before the next step, or `None` if the thread must end.
fn step(backlog: &Mutex<Backlog>) -> Option<Duration> {
    let began = Instant::now();
    let (mut removed, total_bytes) = {
        let mut backlog = lock(backlog);
        let total_bytes: u64 = backlog.files.iter().map(|removed| removed.bytes).sum();
        let due = backlog.files.front().map(|removed| removed.due);
        backlog.has_thread = due.is_some();
        if due? > began {
            return Some(due? - began);
        }
        (backlog.files.pop_front()?, total_bytes)
    };
    if !has_free_space(&removed.file) {
        return Some(Duration::ZERO);
    }

    match is_only_descriptor(&removed.file) {
        Ok(true) => {
            let step_bytes = MIN_STEP_BYTES.max(total_bytes / MAX_STEPS);
            removed.bytes = removed.bytes.saturating_sub(step_bytes);
            if removed.file.set_len(removed.bytes).is_ok() && removed.bytes > 0 {
                lock(backlog).files.push_front(removed);
            }
            // The disk is idle for two thirds of the time.
            return Some(MIN_PAUSE.max(2 * began.elapsed()));
        }
        Ok(false) => {
            removed.due = began + DELAY;
            lock(backlog).files.push_back(removed);
        }
        Err(_) => {}
    }
    Some(Duration::ZERO)
}

fn has_free_space(file: &File) -> bool {
    rustix::fs::fstatvfs(file)
        .is_ok_and(|device| device.f_bavail.saturating_mul(device.f_frsize) >= MIN_FREE_BYTES)
}

/// Returns whether no process has the file open or mapped, apart from this descriptor. Only then does Linux grant a
/// write lease.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "rustix does not wrap leases")]
fn is_only_descriptor(file: &File) -> io::Result<bool> {
    use std::os::fd::AsRawFd;
    const F_SETSIG: libc::c_int = 10;

    let fcntl = |command, argument: libc::c_int| {
        // SAFETY: the descriptor is open, and these commands take an integer.
        match unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    };
    // An `open` through /proc signals the lease's holder, by default with SIGIO, which would end the process.
    fcntl(F_SETSIG, libc::SIGURG)?;
    match fcntl(libc::F_SETLEASE, libc::F_WRLCK) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
        Err(error) => Err(error),
        Ok(()) => fcntl(libc::F_SETLEASE, libc::F_UNLCK).map(|()| true),
    }
}

#[cfg(not(target_os = "linux"))]
fn is_only_descriptor(_: &File) -> io::Result<bool> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: u64 = 2 * MIN_FILE_BYTES;

    /// Creates a large file. Returns a reclaimer without a thread, or `None` if it could not defer the file's removal.
    fn prepare(path: &Path) -> Option<Reclaimer> {
        let file = File::create(path).unwrap();
        file.set_len(BYTES).unwrap();
        if !has_free_space(&file) || is_only_descriptor(&file).is_err() {
            println!("SKIPPED: the temporary directory lacks free space or leases");
            return None;
        }
        let reclaimer = Reclaimer::default();
        lock(&reclaimer.0).has_thread = true;
        Some(reclaimer)
    }

    /// Runs a step without its delay. Returns the lengths of the pending files.
    fn step_now(reclaimer: &Reclaimer) -> Vec<u64> {
        for removed in &mut lock(&reclaimer.0).files {
            removed.due = Instant::now();
        }
        step(&reclaimer.0);
        let length = |removed: &Removed| removed.file.metadata().unwrap().len();
        lock(&reclaimer.0).files.iter().map(length).collect()
    }

    #[test]
    fn a_removed_file_shrinks_in_steps_once_its_last_reader_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("large");
        let Some(reclaimer) = prepare(&path) else {
            return;
        };
        let reader = File::open(&path).unwrap();

        reclaimer.remove(&path).unwrap();
        assert!(!path.exists());
        assert_eq!(step_now(&reclaimer), [BYTES]);

        drop(reader);
        for left in (1..BYTES / MIN_STEP_BYTES).rev() {
            assert_eq!(step_now(&reclaimer), [left * MIN_STEP_BYTES]);
        }
        assert!(step_now(&reclaimer).is_empty());
        assert_eq!(step(&reclaimer.0), None);
    }

    #[test]
    fn removing_a_link_leaves_the_file_intact() {
        let directory = tempfile::tempdir().unwrap();
        let [path, hard, soft] = ["large", "hard", "soft"].map(|name| directory.path().join(name));
        let Some(reclaimer) = prepare(&path) else {
            return;
        };
        fs::hard_link(&path, &hard).unwrap();
        std::os::unix::fs::symlink(&path, &soft).unwrap();

        reclaimer.remove(&hard).unwrap();
        reclaimer.remove(&soft).unwrap();
        assert!(step_now(&reclaimer).is_empty());
        assert_eq!(fs::metadata(&path).unwrap().len(), BYTES);
    }
}
