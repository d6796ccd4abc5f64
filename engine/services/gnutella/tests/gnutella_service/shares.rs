//! Scans of shared folders.

use crate::support::*;
use holdfast_gnutella_service::{Error, Gnutella, Share};

fn names(node: &Gnutella) -> Vec<String> {
    node.files(0, 100)
        .into_iter()
        .map(|file| file.name)
        .collect()
}

#[test]
fn links_hidden_files_and_data_folders_are_left_out() {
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
    for refused in [
        "top/data",
        "top/data/log/1",
        "top/data/gnutella/partial",
        "top/folder",
        "top/.hidden",
        "top/../outside",
        "missing",
    ] {
        let shared = world.run(node.share(Share::Path(world.path(refused))));
        assert!(matches!(shared, Err(Error::Invalid(_))), "{refused}");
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
