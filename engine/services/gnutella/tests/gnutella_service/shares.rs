//! Scans of shared directories.

use crate::support::*;
use holdfast_gnutella_service::{Error, Gnutella, Share};

fn names(node: &Gnutella) -> Vec<String> {
    node.files(0, 100)
        .into_iter()
        .map(|file| file.name)
        .collect()
}

#[test]
fn symlinks_hidden_files_and_data_directories_are_not_shared() {
    let world = World::new();
    for name in [
        "top/a.txt",
        "top/deep/b.txt",
        "top/.hidden",
        "top/.git/c",
        "top/data/identity",
        "top/data/log/1",
        "outside/secret",
    ] {
        world.write(name, name.as_bytes());
    }
    std::os::unix::fs::symlink(world.path("outside"), world.path("top/folder")).expect("linked");
    std::os::unix::fs::symlink(world.path("outside/secret"), world.path("top/file"))
        .expect("linked");
    let mut settings = world.settings("top/data/gnutella");
    settings.private_signs = vec!["identity".to_owned()];
    let node = world
        .run(Gnutella::start(&world.host, settings))
        .expect("it starts");
    world.share(&node, "top");
    world.share(&node, "top/deep");
    assert_eq!(names(&node), ["a.txt", "b.txt"]);
    assert_eq!(node.shares()[0].skipped, 3, "{:?}", node.shares());
    for rejected in [
        "top/data",
        "top/data/log/1",
        "top/data/gnutella/partial",
        "top/folder",
        "top/.hidden",
        "top/../outside",
        "missing",
    ] {
        let shared = world.run(node.share(Share::Path(world.path(rejected))));
        assert!(matches!(shared, Err(Error::Invalid(_))), "{rejected}");
    }
    world.write("top/data/gnutella/downloads/got.txt", b"got");
    world.share(&node, "top/data/gnutella/downloads");
    assert_eq!(names(&node), ["a.txt", "b.txt", "got.txt"]);
}

#[test]
fn shares_and_hashes_survive_a_restart_until_they_are_removed() {
    let world = World::new();
    world.write("files/a.txt", b"one");
    let node = world.start("node", |_| {});
    world.share(&node, "files");
    world.run(node.shutdown());
    // Other bytes with the same size and time show that the hash comes from the cache.
    let file = std::fs::File::open(world.path("files/a.txt")).expect("open");
    let modified = file
        .metadata()
        .and_then(|file| file.modified())
        .expect("a time");
    world.write("files/a.txt", b"two");
    file.set_modified(modified).expect("set");
    let node = world.start("node", |_| {});
    assert_eq!(node.files(0, 9)[0].hash, hash(b"one").to_string());
    world
        .run(node.unshare(Share::Path(world.path("files"))))
        .expect("removed");
    assert!(get(&node, "/get/0/a.txt", "").contains(" 404 "));
    world.run(node.shutdown());
    assert!(world.start("node", |_| {}).shares().is_empty());
}

#[test]
fn hashing_a_large_file_does_not_block_other_shares_or_shutdown() {
    let world = World::new();
    for name in ["large/huge.img", "known/a.txt", "new/b.txt"] {
        world.write(name, b"some");
    }
    let node = world.start("node", |_| {});
    world.share(&node, "large");
    world.share(&node, "known");
    world.run(node.shutdown());
    let huge = std::fs::File::create(world.path("large/huge.img")).expect("made");
    huge.set_len(1 << 40).expect("a sparse file");
    let node = world
        .run(Gnutella::start(&world.host, world.settings("node")))
        .expect("it starts");
    wait_for("the known file", || names(&node) == ["a.txt"]);
    world
        .run(node.share(Share::Path(world.path("new"))))
        .expect("shared");
    let is_scanning = || Vec::from_iter(node.shares().iter().map(|share| share.is_scanning));
    wait_for("the new file", || is_scanning() == [false, true, false]);
    assert_eq!(names(&node), ["a.txt", "b.txt"]);
    wait_for("progress", || {
        (1..1 << 40).contains(&node.shares()[1].unhashed_bytes)
    });
    world.run(node.shutdown());
}

#[test]
fn non_utf8_file_name_skips_only_that_file() {
    use std::os::unix::ffi::OsStrExt;
    let world = World::new();
    world.write("files/a.txt", b"one");
    std::fs::write(
        world
            .path("files")
            .join(std::ffi::OsStr::from_bytes(b"caf\xe9")),
        b"two",
    )
    .expect("written");
    let node = world.start("node", |_| {});
    world.share(&node, "files");
    assert_eq!(
        (names(&node), node.shares()[0].skipped),
        (vec!["a.txt".to_owned()], 1)
    );
}

#[test]
fn a_corrupt_list_and_a_missing_directory_are_reported_until_they_are_fixed() {
    let world = World::new();
    world.write("node/shares", b"damaged");
    let node = world.start("node", |section| {
        section.directories = vec![world.path("files")]
    });
    assert_eq!(node.warnings().len(), 2, "{:?}", node.warnings());
    world.write("files/a.txt", b"one");
    world.share(&node, "files");
    assert_eq!(node.warnings(), [""; 0]);
    world.run(node.shutdown());
    assert_eq!(world.start("node", |_| {}).warnings(), [""; 0]);
}
