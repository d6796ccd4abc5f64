//! The calls of files and directories.

use super::{
    Call,
    descriptors::{gather, scatter},
};
use crate::{
    kernel::{
        Description, Error, Result, WOULD_BLOCK, errno,
        fs::{self, File, Links, Location, Lock, LockMode, Random, Replace, Status, WHOLE_FILE},
        socket::Socket,
        unsupported,
    },
    overrides::to_duration,
    scheduler::{Process, Thread, current_thread},
};
use libc::c_int;
use std::{io::SeekFrom, os::unix::ffi::OsStrExt, time::Duration};

const DISK_BYTES: u64 = 1 << 40;
const BLOCK_BYTES: u32 = 4096;
/// The unit of `st_blocks`.
const SECTOR_BYTES: u64 = 512;
/// The time between two attempts of a thread that waits for a lock.
const LOCK_RETRY: Duration = Duration::from_millis(1);

/// Returns whether a call's path names a file in which the real kernel describes itself.
pub(super) fn is_kernel_file(call: &Call) -> bool {
    let path = call.pointer(1).path();
    path.is_ok_and(|path| path.starts_with("/proc") || path.starts_with("/sys"))
}

/// Returns whether an `openat` reads such a file, or names a real device that is harmless.
pub(super) fn is_real_device(call: &Call) -> bool {
    let is_reading = call.int(2) & (libc::O_ACCMODE | libc::O_DIRECTORY) == libc::O_RDONLY;
    let path = call.pointer(1).path().ok().and_then(|path| path.to_str());
    is_reading && is_kernel_file(call)
        || matches!(path, Some("/dev/null" | "/dev/stderr" | "/dev/stdout"))
}

/// Returns whether a call with a directory and a path refers to the descriptor itself.
pub(super) fn has_empty_path(call: &Call) -> bool {
    call.pointer(1)
        .path()
        .ok()
        .is_none_or(|path| path.as_os_str().is_empty())
}

/// Resolves the arguments at `index` and after it: a directory and a path.
fn location(process: &'static Process, call: &Call, index: usize) -> Result<Location> {
    Location::resolve(process, call.int(index), call.pointer(index + 1).path()?)
}

/// Calls `act` with the file whose descriptor is the first argument.
fn with_file<T>(call: &Call, act: impl FnOnce(&mut File) -> Result<T>) -> Result<T> {
    let error = match call.number {
        libc::SYS_lseek | libc::SYS_pread64 | libc::SYS_pwrite64 => libc::ESPIPE,
        _ => libc::EINVAL,
    };
    Description::get(call.int(0))?
        .downcast(act)
        .ok_or(Error::Errno(error))?
}

fn offset(call: &Call, index: usize) -> Result<u64> {
    u64::try_from(call.long(index)).or(errno(libc::EINVAL))
}

pub(super) fn open(process: &'static Process, call: &Call) -> Result<usize> {
    let descriptor = match call.pointer(1).path()?.to_str() {
        Some("/dev/random" | "/dev/urandom") => Random::open(process),
        _ => location(process, call, 0)?.open(call.int(2), call.int(3) as u32)?,
    };
    Ok(descriptor as usize)
}

pub(super) fn read_at(call: &Call) -> Result<usize> {
    with_file(call, |file| {
        file.read_at(call.pointer(1).slice_mut(call.size(2))?, offset(call, 3)?)
    })
}

pub(super) fn read_vectored_at(call: &Call) -> Result<usize> {
    scatter(call.pointer(1), call.size(2), |buffer| {
        with_file(call, |file| file.read_at(buffer, offset(call, 3)?))
    })
}

pub(super) fn write_at(call: &Call) -> Result<usize> {
    let bytes = call.pointer(1).slice(call.size(2))?;
    with_file(call, |file| file.write_at(bytes, offset(call, 3)?)).map(|_| bytes.len())
}

pub(super) fn write_vectored_at(call: &Call) -> Result<usize> {
    let bytes = gather(call.pointer(1), call.size(2))?;
    with_file(call, |file| file.write_at(&bytes, offset(call, 3)?)).map(|_| bytes.len())
}

fn seek_target(origin: c_int, distance: i64) -> Result<SeekFrom> {
    match origin {
        libc::SEEK_SET => Ok(SeekFrom::Start(distance as u64)),
        libc::SEEK_CUR => Ok(SeekFrom::Current(distance)),
        libc::SEEK_END => Ok(SeekFrom::End(distance)),
        _ => errno(libc::EINVAL),
    }
}

pub(super) fn seek(call: &Call) -> Result<usize> {
    let target = seek_target(call.int(2), call.long(1))?;
    Ok(with_file(call, |file| file.seek(target))? as usize)
}

pub(super) fn sync(thread: &Thread, call: &Call) -> Result<usize> {
    // A disk job takes effect as it starts. Without this wait, a power cut at a random time would hardly ever find unsynced data.
    let latency = Duration::from_nanos(thread.process.machine.world.plan().disk.sync_min_ns);
    thread.sleep_until(Some(thread.deadline_after(latency)));
    with_file(call, |file| file.sync()).map(|()| 0)
}

pub(super) fn set_len(call: &Call) -> Result<usize> {
    with_file(call, |file| file.set_len(offset(call, 1)?)).map(|()| 0)
}

pub(super) fn allocate(call: &Call) -> Result<usize> {
    let end = offset(call, 2)? + offset(call, 3)?;
    with_file(call, |file| match call.int(1) {
        0 if end > file.len()? => file.set_len(end).map(|()| 0),
        0 | libc::FALLOC_FL_KEEP_SIZE => Ok(0),
        // As on file systems that cannot punch holes.
        _ => errno(libc::EOPNOTSUPP),
    })
}

pub(super) fn read_directory(call: &Call) -> Result<usize> {
    let records = with_file(call, |file| {
        file.read_directory(call.int(2) as u32 as usize)
    })?;
    call.pointer(1)
        .slice_mut(records.len())?
        .copy_from_slice(&records);
    Ok(records.len())
}

pub(super) fn make_directory(process: &'static Process, call: &Call) -> Result<usize> {
    location(process, call, 0)?
        .make_directory(call.int(2) as u32)
        .map(|()| 0)
}

pub(super) fn remove(process: &'static Process, call: &Call) -> Result<usize> {
    let location = location(process, call, 0)?;
    match call.int(2) & libc::AT_REMOVEDIR {
        0 => location.remove_file()?,
        _ => location.remove_directory()?,
    }
    Ok(0)
}

pub(super) fn rename(process: &'static Process, call: &Call) -> Result<usize> {
    let replace = match call.int(4) as u32 {
        0 => Replace::Allowed,
        libc::RENAME_NOREPLACE => Replace::Forbidden,
        // As on file systems that cannot exchange two names.
        _ => return errno(libc::EINVAL),
    };
    location(process, call, 0)?
        .rename(&location(process, call, 2)?, replace)
        .map(|()| 0)
}

pub(super) fn link(process: &'static Process, call: &Call) -> Result<usize> {
    location(process, call, 0)?
        .link(&location(process, call, 2)?)
        .map(|()| 0)
}

pub(super) fn read_link(process: &'static Process, call: &Call) -> Result<usize> {
    let target = location(process, call, 0)?.read_link()?;
    let target = target.as_os_str().as_bytes();
    let count = target.len().min(call.size(3));
    call.pointer(2)
        .slice_mut(count)?
        .copy_from_slice(&target[..count]);
    Ok(count)
}

pub(super) fn access(process: &'static Process, call: &Call) -> Result<usize> {
    let status = location(process, call, 0)?.status(Links::Follow)?;
    // A program has the rights of root, who can execute only what someone can.
    if call.int(2) & libc::X_OK != 0 && status.mode & 0o111 == 0 {
        return errno(libc::EACCES);
    }
    Ok(0)
}

pub(super) fn set_permissions(process: &'static Process, call: &Call) -> Result<usize> {
    let metadata = location(process, call, 0)?.require_simulated()?;
    fs::set_permissions(process, metadata, call.int(2) as u32);
    Ok(0)
}

pub(super) fn set_file_permissions(process: &Process, call: &Call) -> Result<usize> {
    let metadata = with_file(call, |file| file.require_simulated())?;
    fs::set_permissions(process, metadata, call.int(1) as u32);
    Ok(0)
}

/// `fchown`. All files belong to root.
pub(super) fn set_owner(call: &Call) -> Result<usize> {
    const UNCHANGED: c_int = -1;
    with_file(call, |_| match (call.int(1), call.int(2)) {
        (0 | UNCHANGED, 0 | UNCHANGED) => Ok(0),
        _ => unsupported("users other than root are not simulated"),
    })
}

/// `utimensat`. Access times are not recorded.
pub(super) fn set_times(process: &'static Process, call: &Call) -> Result<usize> {
    let times = call.pointer(2).slice::<libc::timespec>(2);
    let modified = match times.map(|times| times[1]) {
        Ok(time) if time.tv_nsec == libc::UTIME_OMIT => return Ok(0),
        Ok(time) if time.tv_nsec != libc::UTIME_NOW => to_duration(&time),
        _ => process.clocks().wall,
    };
    let metadata = if has_empty_path(call) {
        with_file(call, |file| file.require_simulated())?
    } else {
        location(process, call, 0)?.require_simulated()?
    };
    fs::set_modified(process, metadata, modified);
    Ok(0)
}

/// `statfs` and `fstatfs`, which report an empty ext4 file system.
pub(super) fn describe_file_system(process: &'static Process, call: &Call) -> Result<usize> {
    match call.number {
        libc::SYS_statfs => Location::resolve(process, libc::AT_FDCWD, call.pointer(0).path()?)?
            .status(Links::Follow)?,
        _ => with_file(call, |file| file.status())?,
    };
    call.pointer(1).fill(|system: &mut libc::statfs| {
        system.f_type = libc::EXT4_SUPER_MAGIC;
        system.f_bsize = BLOCK_BYTES.into();
        system.f_frsize = BLOCK_BYTES.into();
        system.f_blocks = DISK_BYTES / u64::from(BLOCK_BYTES);
        system.f_bfree = system.f_blocks;
        system.f_bavail = system.f_blocks;
        system.f_namelen = 255;
    })?;
    Ok(0)
}

fn status(process: &'static Process, call: &Call, flags: c_int) -> Result<Status> {
    if flags & libc::AT_EMPTY_PATH == 0 || !has_empty_path(call) {
        let links = if flags & libc::AT_SYMLINK_NOFOLLOW == 0 {
            Links::Follow
        } else {
            Links::Stop
        };
        return location(process, call, 0)?.status(links);
    }

    let description = Description::get(call.int(0))?;
    let kind = description.downcast(|_: &mut Socket| libc::S_IFSOCK);
    let other = Status {
        mode: kind.unwrap_or(libc::S_IFIFO) | 0o600,
        ..Status::default()
    };
    description
        .downcast(|file: &mut File| file.status())
        .unwrap_or(Ok(other))
}

pub(super) fn stat(process: &'static Process, call: &Call) -> Result<usize> {
    let status = status(process, call, call.int(3))?;
    call.pointer(2).fill(|stat: &mut libc::stat| {
        stat.st_dev = status.device;
        stat.st_ino = status.inode;
        stat.st_mode = status.mode;
        stat.st_nlink = 1;
        stat.st_size = status.len as i64;
        stat.st_blksize = BLOCK_BYTES as _;
        stat.st_blocks = status.len.div_ceil(SECTOR_BYTES) as i64;
        stat.st_mtime = status.modified.as_secs() as i64;
        stat.st_mtime_nsec = status.modified.subsec_nanos().into();
    })?;
    Ok(0)
}

pub(super) fn statx(process: &'static Process, call: &Call) -> Result<usize> {
    let status = status(process, call, call.int(2))?;
    call.pointer(4).fill(|stat: &mut libc::statx| {
        stat.stx_mask = libc::STATX_BASIC_STATS;
        stat.stx_dev_major = libc::major(status.device);
        stat.stx_dev_minor = libc::minor(status.device);
        stat.stx_ino = status.inode;
        stat.stx_mode = status.mode as u16;
        stat.stx_nlink = 1;
        stat.stx_size = status.len;
        stat.stx_blksize = BLOCK_BYTES;
        stat.stx_blocks = status.len.div_ceil(SECTOR_BYTES);
        stat.stx_mtime.tv_sec = status.modified.as_secs() as i64;
        stat.stx_mtime.tv_nsec = status.modified.subsec_nanos();
    })?;
    Ok(0)
}

/// `flock`.
pub(super) fn lock_whole_file(call: &Call) -> Result<usize> {
    let mode = match call.int(1) & !libc::LOCK_NB {
        libc::LOCK_UN => LockMode::Unlocked,
        libc::LOCK_SH => LockMode::Shared,
        libc::LOCK_EX => LockMode::Exclusive,
        _ => return errno(libc::EINVAL),
    };
    let lock = Lock {
        range: WHOLE_FILE,
        mode,
    };
    let description = Description::get(call.int(0))?;
    match call.int(1) & libc::LOCK_NB {
        0 => wait_for_lock(&lock, &description)?,
        _ => lock.try_apply(&description)?,
    }
    Ok(0)
}

/// The commands of `fcntl` that lock. Those without `OFD` exclude only other processes, which a machine does not have.
pub(super) fn lock_range(call: &Call) -> Result<usize> {
    let mut request: libc::flock = call.pointer(2).read()?;
    let start = seek_target(request.l_whence.into(), request.l_start)?;
    let start = with_file(call, |file| file.offset(start))? as i64;
    let range = match request.l_len {
        0 => start..i64::MAX,
        len @ 1.. => start..start.saturating_add(len),
        len => (start + len).max(0)..start,
    };
    let mode = match request.l_type.into() {
        libc::F_UNLCK => LockMode::Unlocked,
        libc::F_RDLCK => LockMode::Shared,
        libc::F_WRLCK => LockMode::Exclusive,
        _ => return errno(libc::EINVAL),
    };

    let lock = Lock { range, mode };
    let description = Description::get(call.int(0))?;
    match call.int(1) {
        libc::F_OFD_SETLK => lock.try_apply(&description)?,
        libc::F_OFD_SETLKW => wait_for_lock(&lock, &description)?,
        libc::F_SETLK | libc::F_SETLKW => {}
        command => {
            request.l_type = libc::F_UNLCK as _;
            if let Some(other) = lock
                .conflict(&description)?
                .filter(|_| command == libc::F_OFD_GETLK)
            {
                describe_lock(&other, &mut request);
            }
            call.pointer(2).write(request)?;
        }
    }
    Ok(0)
}

fn describe_lock(lock: &Lock, result: &mut libc::flock) {
    let kind = if lock.mode == LockMode::Shared {
        libc::F_RDLCK
    } else {
        libc::F_WRLCK
    };
    result.l_type = kind as _;
    result.l_whence = libc::SEEK_SET as _;
    result.l_start = lock.range.start;
    result.l_len = if lock.range.end == i64::MAX {
        0
    } else {
        lock.range.end - lock.range.start
    };
    result.l_pid = -1;
}

fn wait_for_lock(lock: &Lock, description: &Description) -> Result<()> {
    let Some(thread) = current_thread() else {
        return unsupported("only a machine can wait for a lock");
    };
    loop {
        match lock.try_apply(description) {
            Err(error) if error == WOULD_BLOCK => {
                thread.sleep_until(Some(thread.deadline_after(LOCK_RETRY)))
            }
            result => return result,
        }
    }
}
