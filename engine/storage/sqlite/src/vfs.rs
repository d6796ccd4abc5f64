//! The SQLite VFS, which is backed by a [`Disk`] for the duration of one call.
//!
//! SQLite invokes its callbacks synchronously on the calling thread. Each caller therefore first uses [`enter`] to
//! install a `World` (disk, time and randomness) in a thread-local until the call returns. A callback outside such a
//! call fails, for example when a connection is dropped after its process has died.
//!
//! The VFS verifies every page that it reads, and is stricter than SQLite requires in two more ways. First,
//! it syncs the directory after every file creation and
//! removal, because a rollback journal that reappears after a power failure would roll the database back to empty.
//! Second, after a failed sync it rejects all reads, writes and syncs, because the durable state is unknown.
#![allow(
    unsafe_code,
    reason = "SQLite's interface to file systems is a table of C functions"
)]

use crate::{
    checksums::{PAGE_BYTES, sidecar_path},
    health::{Health, Role},
};
use holdfast_host::{Disk, FileId, OpenMode, UnixTime, is_corruption, read_exact_at};
use holdfast_planted::planted;
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use rusqlite::ffi::{self, sqlite3_file, sqlite3_int64, sqlite3_vfs};
use std::{
    cell::Cell,
    ffi::{CStr, c_char, c_int, c_void},
    io,
    mem::MaybeUninit,
    path::{Path, PathBuf},
    ptr, slice,
    sync::Once,
};

/// The name under which the VFS is registered with SQLite.
pub const NAME: &CStr = c"holdfast";

/// The Julian day of the Unix epoch in milliseconds, the unit that SQLite uses.
const EPOCH_JULIAN_MS: i64 = 210_866_760_000_000;

/// Maximum path length, including the terminating NUL.
const MAX_PATH: usize = 1024;

/// The environment that SQLite uses during one call.
pub(crate) struct World<'a> {
    /// The disk that holds the files.
    pub disk: &'a mut dyn Disk,
    /// The current time.
    pub now: UnixTime,
    /// The source of randomness.
    pub rng: &'a mut ChaCha8Rng,
    /// The state that persists between calls.
    pub health: &'a mut Health,
}

thread_local! {
    /// The `World` of the innermost call into SQLite on this thread. The pointer is valid while `enter` is on the
    /// stack, and only the callbacks dereference it.
    static WORLD: Cell<*mut World<'static>> = const { Cell::new(ptr::null_mut()) };
}

/// Installs `world` for SQLite's callbacks for the duration of `call`.
pub(crate) fn enter<T>(world: &mut World<'_>, call: impl FnOnce() -> T) -> T {
    struct WorldGuard(*mut World<'static>);
    impl Drop for WorldGuard {
        fn drop(&mut self) {
            WORLD.set(self.0);
        }
    }
    register();
    world.health.buffer.discard();
    let world: *mut World<'_> = world;
    let _guard = WorldGuard(WORLD.replace(world.cast()));
    call()
}

/// Runs one operation of a callback on the current `World`, or returns `failure` if there is none.
fn with<T>(failure: T, operation: impl FnOnce(&mut World<'_>) -> T) -> T {
    let world = WORLD.get();
    if world.is_null() {
        return failure;
    }
    // SAFETY: `enter` set the pointer and is still on this thread's stack, holding the only reference. Callbacks do not
    // nest, because none of them calls SQLite.
    operation(unsafe { &mut *world })
}

/// Registers this VFS as SQLite's default. Only the first call in a process has an effect.
pub fn register() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let vfs = Box::leak(Box::new(sqlite3_vfs {
            iVersion: 2,
            szOsFile: size_of::<File>() as c_int,
            mxPathname: MAX_PATH as c_int,
            pNext: ptr::null_mut(),
            zName: NAME.as_ptr(),
            pAppData: ptr::null_mut(),
            xOpen: Some(open),
            xDelete: Some(delete),
            xAccess: Some(access),
            xFullPathname: Some(full_pathname),
            xDlOpen: None,
            xDlError: None,
            xDlSym: None,
            xDlClose: None,
            xRandomness: Some(randomness),
            xSleep: Some(sleep),
            xCurrentTime: Some(current_time),
            xGetLastError: Some(get_last_error),
            xCurrentTimeInt64: Some(current_time_int64),
            xSetSystemCall: None,
            xGetSystemCall: None,
            xNextSystemCall: None,
        }));
        // SAFETY: the table and the name are never freed, and every function in the table upholds SQLite's contract.
        let result = unsafe { ffi::sqlite3_vfs_register(vfs, 1) };
        assert_eq!(result, ffi::SQLITE_OK, "registering the VFS succeeds");
    });
}

/// Resets SQLite's process-wide random generator, so that the next call that needs it reseeds it from its `World`. A
/// simulation run calls this first, and must then be the only run in its process.
pub fn forget_randomness() {
    register();
    // SAFETY: SQLite documents this call as the way to reset the generator.
    unsafe { ffi::sqlite3_randomness(0, ptr::null_mut()) };
}

/// An open file. SQLite allocates it and accesses only the `base` field.
#[repr(C)]
struct File {
    base: sqlite3_file,
    id: FileId,
    role: Role,
}

static METHODS: ffi::sqlite3_io_methods = ffi::sqlite3_io_methods {
    // Version 1 has no shared memory, so WAL mode works only for a single exclusive connection.
    iVersion: 1,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(sync),
    xFileSize: Some(file_size),
    xLock: Some(lock),
    xUnlock: Some(lock),
    xCheckReservedLock: Some(check_reserved_lock),
    xFileControl: Some(file_control),
    xSectorSize: Some(sector_size),
    xDeviceCharacteristics: Some(device_characteristics),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: None,
    xUnfetch: None,
};

/// Records a disk error and converts it to an SQLite error code.
fn failed(health: &mut Health, error: io::Error, otherwise: c_int) -> c_int {
    let code = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::FileTooLarge => ffi::SQLITE_FULL,
        _ => otherwise,
    };
    if health.read_failed && is_corruption(&error) {
        health.corruption.get_or_insert_with(|| error.to_string());
    }
    health.last_error = Some(error);
    code
}

/// # Safety
/// `name` must point to a NUL-terminated path.
unsafe fn path(name: *const c_char) -> Option<PathBuf> {
    // SAFETY: guaranteed by the caller.
    let name = unsafe { CStr::from_ptr(name) };
    name.to_str().ok().map(PathBuf::from)
}

fn sync_parent(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
    disk.sync_dir(path.parent().unwrap_or(Path::new("")))
}

// ---- VFS methods ----

unsafe extern "C" fn open(
    _: *mut sqlite3_vfs,
    name: ffi::sqlite3_filename,
    file: *mut sqlite3_file,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes memory for a `File`. `pMethods` must be null unless the file is open.
    unsafe { (*file).pMethods = ptr::null() };
    // A null name requests a temporary file, but connections keep temporary data in memory.
    if name.is_null() {
        return ffi::SQLITE_CANTOPEN;
    }
    // SAFETY: SQLite passes NUL-terminated names.
    let Some(path) = (unsafe { path(name) }) else {
        return ffi::SQLITE_CANTOPEN;
    };
    let may_create = flags & ffi::SQLITE_OPEN_CREATE != 0;
    let opened = with(Err(ffi::SQLITE_CANTOPEN), |world| {
        let result = (|| {
            match world.disk.open(&path, OpenMode::Write) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && may_create => {}
                other => return other,
            }
            let id = world.disk.open(&path, OpenMode::Create)?;
            if planted!("lax-names") {
                return Ok(id);
            }
            match sync_parent(world.disk, &path) {
                Ok(()) => Ok(id),
                Err(error) => {
                    world.disk.close(id);
                    // Otherwise the next open would find a file whose directory entry may exist only in the page cache.
                    world.disk.remove(&path).ok();
                    Err(error)
                }
            }
        })();
        let database = world.health.file.checksums.path();
        let role = if path == database {
            Role::Database
        } else if path == sidecar_path(database, "wal") {
            Role::Wal
        } else {
            Role::Other
        };
        let id = result.map_err(|error| failed(world.health, error, ffi::SQLITE_CANTOPEN))?;
        Ok((id, role))
    });
    match opened {
        Err(code) => code,
        Ok((id, role)) => {
            let base = sqlite3_file { pMethods: &METHODS };
            // SAFETY: as above; `szOsFile` is the size of a `File`, and SQLite aligns it for any type.
            unsafe { file.cast::<File>().write(File { base, id, role }) };
            if !out_flags.is_null() {
                // SAFETY: SQLite passes null or a valid pointer to an int.
                unsafe { *out_flags = flags };
            }
            ffi::SQLITE_OK
        }
    }
}

unsafe extern "C" fn delete(_: *mut sqlite3_vfs, name: *const c_char, _: c_int) -> c_int {
    // SAFETY: SQLite passes NUL-terminated names.
    let Some(path) = (unsafe { path(name) }) else {
        return ffi::SQLITE_IOERR_DELETE;
    };
    with(ffi::SQLITE_IOERR_DELETE, |world| {
        let is_lax = planted!("lax-names");
        let removed = world.disk.remove(&path).and_then(|()| {
            if is_lax {
                Ok(())
            } else {
                sync_parent(world.disk, &path)
            }
        });
        match removed {
            Ok(()) => ffi::SQLITE_OK,
            Err(error) if error.kind() == io::ErrorKind::NotFound => ffi::SQLITE_IOERR_DELETE_NOENT,
            Err(error) => failed(world.health, error, ffi::SQLITE_IOERR_DELETE),
        }
    })
}

unsafe extern "C" fn access(
    _: *mut sqlite3_vfs,
    name: *const c_char,
    _: c_int,
    result: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes NUL-terminated names.
    let Some(path) = (unsafe { path(name) }) else {
        return ffi::SQLITE_IOERR_ACCESS;
    };
    let found = with(Err(ffi::SQLITE_IOERR_ACCESS), |world| {
        match world.disk.open(&path, OpenMode::Read) {
            Ok(id) => {
                // An empty journal is treated as absent.
                let len = world.disk.len(id);
                world.disk.close(id);
                len.map(|len| len > 0)
                    .map_err(|error| failed(world.health, error, ffi::SQLITE_IOERR_ACCESS))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(failed(world.health, error, ffi::SQLITE_IOERR_ACCESS)),
        }
    });
    match found {
        Ok(found) => {
            // SAFETY: SQLite passes a valid pointer to an int.
            unsafe { *result = c_int::from(found) };
            ffi::SQLITE_OK
        }
        Err(code) => code,
    }
}

unsafe extern "C" fn full_pathname(
    _: *mut sqlite3_vfs,
    name: *const c_char,
    capacity: c_int,
    out: *mut c_char,
) -> c_int {
    // SAFETY: SQLite passes NUL-terminated names.
    let name = unsafe { CStr::from_ptr(name) }.to_bytes_with_nul();
    if name.len() > capacity as usize {
        return ffi::SQLITE_CANTOPEN;
    }
    // SAFETY: SQLite passes `capacity` bytes, which do not overlap the name.
    unsafe { ptr::copy_nonoverlapping(name.as_ptr().cast(), out, name.len()) };
    ffi::SQLITE_OK
}

unsafe extern "C" fn randomness(_: *mut sqlite3_vfs, bytes: c_int, out: *mut c_char) -> c_int {
    // SAFETY: SQLite passes `bytes` bytes to fill.
    let out = unsafe { slice::from_raw_parts_mut(out.cast::<u8>(), bytes as usize) };
    out.fill(0);
    with(0, |world| {
        world.rng.fill_bytes(out);
        bytes
    })
}

/// Returns immediately: access is exclusive, so there is never a lock to wait for.
unsafe extern "C" fn sleep(_: *mut sqlite3_vfs, microseconds: c_int) -> c_int {
    microseconds
}

fn julian_ms() -> i64 {
    with(EPOCH_JULIAN_MS, |world| {
        EPOCH_JULIAN_MS + (world.now.as_nanos() / 1_000_000) as i64
    })
}

unsafe extern "C" fn current_time(_: *mut sqlite3_vfs, out: *mut f64) -> c_int {
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *out = julian_ms() as f64 / 86_400_000.0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn current_time_int64(_: *mut sqlite3_vfs, out: *mut sqlite3_int64) -> c_int {
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *out = julian_ms() };
    ffi::SQLITE_OK
}

unsafe extern "C" fn get_last_error(_: *mut sqlite3_vfs, _: c_int, _: *mut c_char) -> c_int {
    0
}

// ---- File methods ----

/// # Safety
/// `file` must have been opened by [`open`] and not yet closed.
unsafe fn opened(file: *mut sqlite3_file) -> (FileId, Role) {
    // SAFETY: guaranteed by the caller.
    let file = unsafe { &*file.cast::<File>() };
    (file.id, file.role)
}

/// Runs one operation on an open file, unless an earlier sync has failed.
fn on_disk(
    otherwise: c_int,
    operation: impl FnOnce(&mut dyn Disk, &mut Health) -> io::Result<c_int>,
) -> c_int {
    with(otherwise, |world| {
        if world.health.sync_failed {
            return otherwise;
        }
        operation(world.disk, world.health)
            .unwrap_or_else(|error| failed(world.health, error, otherwise))
    })
}

unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: SQLite closes only files that it has opened.
    let (id, _) = unsafe { opened(file) };
    with((), |world| world.disk.close(id));
    ffi::SQLITE_OK
}

unsafe extern "C" fn read(
    file: *mut sqlite3_file,
    buffer: *mut c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite passes an open file and `amount` bytes to fill. They may be uninitialised, so they are zeroed
    // first.
    let ((id, role), buffer) = unsafe {
        let buffer = buffer.cast::<MaybeUninit<u8>>();
        ptr::write_bytes(buffer, 0, amount as usize);
        let buffer = slice::from_raw_parts_mut(buffer.cast::<u8>(), amount as usize);
        (opened(file), buffer)
    };
    on_disk(ffi::SQLITE_IOERR_READ, |disk, health| {
        health.flush(disk, id, role)?;
        let has_failed = std::mem::replace(&mut health.read_failed, true);
        let code = match read_exact_at(disk, id, offset as u64, buffer) {
            Ok(()) => ffi::SQLITE_OK,
            // The rest of the buffer is zeroed, as SQLite requires.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                ffi::SQLITE_IOERR_SHORT_READ
            }
            Err(error) => return Err(error),
        };
        health.verify(role, offset as u64, buffer)?;
        health.read_failed = has_failed;
        Ok(code)
    })
}

unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    bytes: *const c_void,
    amount: c_int,
    offset: sqlite3_int64,
) -> c_int {
    // SAFETY: SQLite passes an open file and `amount` bytes.
    let (file, bytes) = unsafe {
        let bytes = slice::from_raw_parts(bytes.cast::<u8>(), amount as usize);
        (opened(file), bytes)
    };
    on_disk(ffi::SQLITE_IOERR_WRITE, |disk, health| {
        if health.read_failed {
            return Ok(ffi::SQLITE_IOERR_WRITE);
        }
        health.write(disk, file, offset as u64, bytes)?;
        Ok(ffi::SQLITE_OK)
    })
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, size: sqlite3_int64) -> c_int {
    // SAFETY: SQLite passes an open file.
    let (id, role) = unsafe { opened(file) };
    on_disk(ffi::SQLITE_IOERR_TRUNCATE, |disk, health| {
        health.flush(disk, id, role)?;
        disk.set_len(id, size as u64)?;
        if role == Role::Database {
            let pages = size as u64 / PAGE_BYTES as u64;
            health.file.checksums.truncate(pages as u32);
        }
        Ok(ffi::SQLITE_OK)
    })
}

unsafe extern "C" fn sync(file: *mut sqlite3_file, _: c_int) -> c_int {
    // SAFETY: SQLite passes an open file.
    let (id, role) = unsafe { opened(file) };
    on_disk(ffi::SQLITE_IOERR_FSYNC, |disk, health| {
        health.sync(disk, id, role)?;
        Ok(ffi::SQLITE_OK)
    })
}

unsafe extern "C" fn file_size(file: *mut sqlite3_file, size: *mut sqlite3_int64) -> c_int {
    // SAFETY: SQLite passes an open file.
    let (id, role) = unsafe { opened(file) };
    on_disk(ffi::SQLITE_IOERR_FSTAT, |disk, health| {
        health.flush(disk, id, role)?;
        let len = disk.len(id)?;
        // SAFETY: SQLite passes a valid output pointer.
        unsafe { *size = len as i64 };
        Ok(ffi::SQLITE_OK)
    })
}

/// Does nothing: the lock file next to the database is held while it is open, and excludes all other users.
unsafe extern "C" fn lock(_: *mut sqlite3_file, _: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn check_reserved_lock(_: *mut sqlite3_file, result: *mut c_int) -> c_int {
    // SAFETY: SQLite passes a valid pointer to an int.
    unsafe { *result = 0 };
    ffi::SQLITE_OK
}

unsafe extern "C" fn file_control(_: *mut sqlite3_file, _: c_int, _: *mut c_void) -> c_int {
    ffi::SQLITE_NOTFOUND
}

/// Returns the size of the unit that a [`Disk`] keeps or loses as a whole.
unsafe extern "C" fn sector_size(_: *mut sqlite3_file) -> c_int {
    512
}

/// Reports no guarantees beyond those of a [`Disk`]: a torn write may corrupt any part of a sector that it touches.
unsafe extern "C" fn device_characteristics(_: *mut sqlite3_file) -> c_int {
    0
}
