use super::{block_on, errno};
use libc::*;
use std::{
    assert_matches,
    ffi::CString,
    fs::{self, File, OpenOptions, Permissions, TryLockError},
    io::{IoSlice, IoSliceMut, Read, Seek, SeekFrom, Write},
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    },
    path::Path,
    thread,
    time::{Duration, SystemTime},
};

on_both!(
    reading_writing_and_seeking,
    open_modes,
    errors_of_paths,
    directories,
    large_directories,
    renaming_files,
    renaming_directories,
    links_and_removed_files,
    attributes,
    whole_file_locks,
    range_locks,
    real_files_can_be_read,
    temporary_files,
    c_streams,
    sqlite,
    tokio_files,
);

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names =
        Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}

fn reading_writing_and_seeking(directory: &Path) {
    let path = directory.join("file");
    let mut file = File::create_new(&path).unwrap();
    let parts = [IoSlice::new(b"hello "), IoSlice::new(b"world")];
    assert_eq!(file.write_vectored(&parts).unwrap(), 11);
    file.write_all_at(b"!", 13).unwrap();
    assert_eq!(file.stream_position().unwrap(), 11);
    assert_eq!(fs::read(&path).unwrap(), b"hello world\0\0!");

    // A duplicate shares the offset.
    assert_eq!(
        file.try_clone().unwrap().seek(SeekFrom::End(-8)).unwrap(),
        6
    );
    let mut first = [0; 2];
    let mut second = [0; 20];
    let parts = &mut [IoSliceMut::new(&mut first), IoSliceMut::new(&mut second)];
    assert_eq!(file.read_vectored(parts).unwrap(), 8);
    assert_eq!((&first, &second[..3]), (b"wo", &b"rld"[..]));
    assert_eq!(file.read(&mut first).unwrap(), 0);
    assert_eq!(file.read_at(&mut first, 1 << 40).unwrap(), 0);
    assert_eq!(errno(file.seek(SeekFrom::Current(-15))), EINVAL);

    file.set_len(2).unwrap();
    file.set_len(4).unwrap();
    file.sync_data().unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"he\0\0");
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, 9).unwrap();
    assert_eq!(file.metadata().unwrap().len(), 9);

    let large = Vec::from_iter((0..300_000).map(|index| (index % 251) as u8));
    assert_eq!(file.write_at(&large, 0).unwrap(), large.len());
    assert_eq!(fs::copy(&path, directory.join("copy")).unwrap(), 300_000);
    assert!(fs::read(directory.join("copy")).unwrap() == large);
}

fn open_modes(directory: &Path) {
    let path = directory.join("file");
    fs::write(&path, "long text").unwrap();
    fs::write(&path, "a").unwrap();
    let append = || OpenOptions::new().append(true).open(&path).unwrap();
    let [mut one, mut other] = [append(), append()];
    one.write_all(b"b").unwrap();
    other.write_all(b"c").unwrap();
    one.write_all(b"d").unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "abcd");

    assert_eq!(errno(one.read(&mut [0])), EBADF);
    assert_eq!(errno(File::open(&path).unwrap().write(b"x")), EBADF);
    assert_eq!(errno(File::open(&path).unwrap().set_len(0)), EINVAL);
    assert_eq!(errno(File::create_new(&path)), EEXIST);
    File::open(&path).unwrap().sync_all().unwrap();
}

fn errors_of_paths(directory: &Path) {
    let file = directory.join("file");
    let missing = directory.join("missing");
    fs::write(&file, "").unwrap();

    assert_eq!(errno(File::open("")), ENOENT);
    assert_eq!(errno(File::open(&missing)), ENOENT);
    assert_eq!(errno(File::create(missing.join("child"))), ENOENT);
    assert_eq!(errno(File::create(file.join("child"))), ENOTDIR);
    assert_eq!(errno(File::create(directory)), EISDIR);
    assert_eq!(errno(fs::read(directory)), EISDIR);
    assert_eq!(errno(fs::read_dir(&file)), ENOTDIR);
    assert_eq!(errno(fs::read_link(&file)), EINVAL);
    assert_eq!(errno(fs::create_dir(&file)), EEXIST);
    assert_eq!(errno(fs::create_dir(missing.join("child"))), ENOENT);
    assert_eq!(errno(fs::remove_file(&missing)), ENOENT);
    assert_eq!(errno(fs::remove_file(directory)), EISDIR);
    assert_eq!(errno(fs::remove_dir(&file)), ENOTDIR);
    assert_eq!(errno(fs::remove_dir(directory)), ENOTEMPTY);
    assert_eq!(errno(fs::rename(&missing, &file)), ENOENT);
    assert_eq!(errno(fs::canonicalize(&missing)), ENOENT);
}

fn directories(directory: &Path) {
    fs::create_dir_all(directory.join("a/b/c")).unwrap();
    fs::write(directory.join("a/b/../file"), "text").unwrap();
    File::open(directory.join("a")).unwrap().sync_all().unwrap();
    assert_eq!(names(&directory.join("a")), ["b", "file"]);
    for entry in fs::read_dir(directory.join("a"))
        .unwrap()
        .map(Result::unwrap)
    {
        assert_eq!(
            entry.file_type().unwrap().is_dir(),
            entry.file_name() == "b"
        );
        assert_eq!(
            entry.metadata().unwrap().is_file(),
            entry.file_name() == "file"
        );
    }

    let canonical = fs::canonicalize(directory.join("a/./b/c/..")).unwrap();
    assert_eq!(canonical, fs::canonicalize(directory).unwrap().join("a/b"));
    fs::remove_dir_all(directory.join("a")).unwrap();
    assert!(names(directory).is_empty());
    assert!(!directory.join("a/b").exists());
}

/// Their entries do not fit in one `getdents64`.
fn large_directories(directory: &Path) {
    let expected = Vec::from_iter((100..400).map(|number| number.to_string().repeat(70)));
    for name in &expected {
        File::create(directory.join(name)).unwrap();
    }
    assert_eq!(names(directory), expected);
}

fn renaming_files(directory: &Path) {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    let [old, new, inner] = ["old", "new", "inner"].map(|name| directory.join(name));
    fs::write(&old, "old").unwrap();
    fs::write(&new, "new").unwrap();
    fs::create_dir(&inner).unwrap();
    let exclusive = renameat_with(CWD, &new, CWD, &old, RenameFlags::NOREPLACE);
    assert_eq!(errno(exclusive.map_err(Into::into)), EEXIST);
    assert_eq!(errno(fs::rename(&new, &inner)), EISDIR);

    let replaced = File::open(&old).unwrap();
    fs::rename(&new, &old).unwrap();
    fs::rename(&old, &old).unwrap();
    fs::rename(&old, inner.join("moved")).unwrap();
    assert_eq!(names(directory), ["inner"]);
    assert_eq!(fs::read_to_string(inner.join("moved")).unwrap(), "new");
    assert_eq!(std::io::read_to_string(replaced).unwrap(), "old");
}

fn renaming_directories(directory: &Path) {
    let [first, second, file] = ["first", "second", "file"].map(|name| directory.join(name));
    fs::create_dir_all(first.join("child")).unwrap();
    fs::create_dir(&second).unwrap();
    fs::write(&file, "").unwrap();
    assert_eq!(errno(fs::rename(&second, &first)), ENOTEMPTY);
    assert_eq!(errno(fs::rename(&first, first.join("child/below"))), EINVAL);
    assert_eq!(errno(fs::rename(&first, &file)), ENOTDIR);

    let child = File::open(first.join("child")).unwrap();
    fs::rename(&first, &second).unwrap();
    rustix::fs::mkdirat(&child, "new", rustix::fs::Mode::RWXU).unwrap();
    child.sync_all().unwrap();
    assert_eq!(names(directory), ["file", "second"]);
    assert_eq!(names(&second.join("child")), ["new"]);
}

fn links_and_removed_files(directory: &Path) {
    let [path, link] = ["file", "link"].map(|name| directory.join(name));
    let mut file = File::create_new(&path).unwrap();
    fs::hard_link(&path, &link).unwrap();
    assert_eq!(errno(fs::hard_link(&path, &link)), EEXIST);
    assert_eq!(
        link.metadata().unwrap().ino(),
        file.metadata().unwrap().ino()
    );

    fs::remove_file(&path).unwrap();
    file.write_all(b"shared").unwrap();
    assert_eq!(fs::read(&link).unwrap(), b"shared");
    fs::remove_file(&link).unwrap();
    File::open(directory).unwrap().sync_all().unwrap();
    file.rewind().unwrap();
    assert_eq!(std::io::read_to_string(file).unwrap(), "shared");
}

fn attributes(directory: &Path) {
    let path = directory.join("secret");
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)
        .unwrap();
    let created = file.metadata().unwrap();
    assert_eq!(created.mode(), S_IFREG | 0o600);
    fs::set_permissions(&path, Permissions::from_mode(0o440)).unwrap();
    assert!(path.metadata().unwrap().permissions().readonly());

    thread::sleep(Duration::from_millis(30));
    file.write_all(b"x").unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    assert!(created.modified().unwrap() < modified);
    assert!(modified <= SystemTime::now());

    let earlier = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    file.set_modified(earlier).unwrap();
    assert_eq!(path.metadata().unwrap().modified().unwrap(), earlier);
    assert!(rustix::fs::statvfs(directory).unwrap().f_bavail > 0);
    assert!(rustix::fs::fstatvfs(&file).unwrap().f_bavail > 0);
}

fn whole_file_locks(directory: &Path) {
    let open = || File::create(directory.join("lock")).unwrap();
    let [one, other] = [open(), open()];
    one.try_lock_shared().unwrap();
    other.try_lock_shared().unwrap();
    other.unlock().unwrap();
    one.try_lock().unwrap();
    assert_matches!(other.try_lock_shared(), Err(TryLockError::WouldBlock));
    File::create(directory.join("unrelated"))
        .unwrap()
        .try_lock()
        .unwrap();

    let waiter = thread::spawn(move || other.lock());
    thread::sleep(Duration::from_millis(10));
    assert!(!waiter.is_finished());
    drop(one);
    waiter.join().unwrap().unwrap();
}

#[allow(unsafe_code, reason = "the standard library has no such function")]
fn range_locks(directory: &Path) {
    let request = |file: &File, command: c_int, kind: c_int, start: i64, len: i64| {
        let mut lock = flock {
            l_type: kind as _,
            l_whence: SEEK_SET as _,
            l_start: start,
            l_len: len,
            l_pid: 0,
        };
        // SAFETY: the commands take a `flock`.
        let result = unsafe { fcntl(file.as_raw_fd(), command, &mut lock) };
        (result == 0).then_some((c_int::from(lock.l_type), lock.l_start, lock.l_len))
    };
    let open = || File::create(directory.join("lock")).unwrap();
    let [one, other] = [open(), open()];

    request(&one, F_OFD_SETLK, F_WRLCK, 10, 0).unwrap();
    request(&one, F_OFD_SETLK, F_UNLCK, 20, 10).unwrap();
    other.try_lock().unwrap();
    assert!(request(&other, F_OFD_SETLK, F_WRLCK, 20, 10).is_some());
    assert!(request(&other, F_OFD_SETLK, F_WRLCK, 20, 11).is_none());
    assert_eq!(
        request(&other, F_OFD_GETLK, F_RDLCK, 5, 6),
        Some((F_WRLCK, 10, 10))
    );
    assert_eq!(
        request(&other, F_OFD_GETLK, F_RDLCK, 5, 5),
        Some((F_UNLCK, 5, 5))
    );
    assert!(request(&other, F_SETLK, F_WRLCK, 0, 5).is_some());
}

fn real_files_can_be_read(directory: &Path) {
    assert!(
        fs::read_to_string("Cargo.toml")
            .unwrap()
            .starts_with("[package]")
    );
    assert!(names(Path::new("src")).contains(&"lib.rs".to_owned()));
    assert!(std::env::current_exe().unwrap().is_file());
    fs::copy("Cargo.toml", directory.join("copy")).unwrap();
    assert_eq!(
        fs::read(directory.join("copy")).unwrap(),
        fs::read("Cargo.toml").unwrap()
    );
    fs::write("/dev/null", "discarded").unwrap();
}

/// tempfile makes its system calls without libc.
fn temporary_files(directory: &Path) {
    let mut named = tempfile::NamedTempFile::new_in(directory).unwrap();
    named.write_all(b"text").unwrap();
    named.persist_noclobber(directory.join("final")).unwrap();
    tempfile::tempfile_in(directory)
        .unwrap()
        .write_all(b"anonymous")
        .unwrap();
    assert_eq!(names(directory), ["final"]);
    assert_eq!(fs::read(directory.join("final")).unwrap(), b"text");
}

#[allow(unsafe_code, reason = "this is what a C library does")]
fn c_streams(directory: &Path) {
    let path = directory.join("file");
    let name = CString::new(path.to_str().unwrap()).unwrap();
    // SAFETY: the strings end with NUL, and the stream is open.
    unsafe {
        let stream = fopen(name.as_ptr(), c"w".as_ptr());
        assert!(!stream.is_null());
        fputs(c"from C".as_ptr(), stream);
        assert_eq!(fclose(stream), 0);
    }
    assert_eq!(fs::read(path).unwrap(), b"from C");
}

fn sqlite(directory: &Path) {
    // The Holdfast nodes make their own VFS the default.
    let path = directory.join("database");
    let open = || {
        rusqlite::Connection::open_with_flags_and_vfs(&path, Default::default(), "unix").unwrap()
    };
    open()
        .execute_batch("CREATE TABLE t (n); INSERT INTO t VALUES (1), (2); VACUUM")
        .unwrap();
    let sum = open().query_row("SELECT sum(n) FROM t", [], |row| row.get::<_, u32>(0));
    assert_eq!(sum, Ok(3));
    assert_eq!(names(directory), ["database"]);
}

fn tokio_files(directory: &Path) {
    use tokio::io::AsyncWriteExt;
    block_on(async {
        let mut file = tokio::fs::File::create(directory.join("new"))
            .await
            .unwrap();
        file.write_all(b"text").await.unwrap();
        file.sync_all().await.unwrap();
        tokio::fs::rename(directory.join("new"), directory.join("final"))
            .await
            .unwrap();

        let mut entries = tokio::fs::read_dir(directory).await.unwrap();
        let entry = entries.next_entry().await.unwrap().unwrap();
        assert_eq!(tokio::fs::read(entry.path()).await.unwrap(), b"text");
        assert!(entries.next_entry().await.unwrap().is_none());
    });
}
