//! Links, searches and the port.

use crate::support::*;
use holdfast_gnutella_service::{Error, Gnutella, StartError};

#[test]
fn two_leaves_find_and_fetch_through_an_ultrapeer() {
    let world = World::new();
    let file = content(10 * CHUNK + 7);
    let hub = world.start("hub", |_| {});
    let sharer = world.sharer("one", &hub, &file, |_| {});
    let node = world.leaf("two", &hub, |_| {});
    let found = world.find(&node, 1);
    assert_eq!(
        (&*found.name, found.size),
        ("quiet river.ogg", file.len() as u64)
    );
    assert_eq!(found.hash, hash(&file).to_string());
    assert_eq!(found.sources[0].address, sharer.address().to_string());
    assert_eq!(world.fetch(&node, &file).name, "quiet river.ogg");

    world.run(sharer.shutdown());
    wait_for("a bye", || {
        hub.peers()
            .ended
            .iter()
            .any(|ended| ended.reason.contains("bye: 200"))
    });
}

#[test]
fn added_peer_is_reconnected_after_a_restart() {
    let world = World::new();
    let hub = world.start("hub", |_| {});
    let node = world.start("node", |section| section.discover = false);
    assert!(matches!(node.search("river"), Err(Error::NotReady(_))));
    assert!(matches!(
        world.run(node.add_peer("no port")),
        Err(Error::Invalid(_))
    ));
    let peer = hub.address().to_string();
    world.run(node.add_peer(&peer)).expect("added");
    world.run(node.shutdown());
    world.write("node/hosts", b"damaged");
    world.write("node/hashes", b"damaged");
    let node = world.start("node", |section| section.discover = false);
    wait_for("a link", || node.peers().links.len() == 1);
    world.run(node.remove_peer(&peer)).expect("removed");
    assert!(node.peers().configured.is_empty() && node.peers().links.is_empty());
}

#[test]
fn a_node_does_not_start_without_a_list_that_it_cannot_read() {
    let world = World::new();
    for name in ["peers", "shares"] {
        // Reading a directory fails, also for root.
        let list = world.path(name).join(name);
        std::fs::create_dir_all(&list).expect("created");
        let started = world.run(Gnutella::start(&world.host, world.settings(name)));
        assert!(matches!(started, Err(StartError::Disk { path, .. }) if path == list));
    }
}

#[test]
fn garbage_input_closes_only_its_own_connection() {
    let world = World::new();
    let hub = world.start("hub", |_| {});
    let _silent = connect(&hub);
    let endless = [&b"GIV "[..], &[b'a'; 4096]].concat();
    for garbage in [
        &content(5000)[..],
        b"POST / HTTP/1.1\r\n\r\n",
        b"GIV 1:zz/\n\n",
        &endless,
    ] {
        assert_eq!(exchange(&hub, garbage), "");
    }
    assert!(exchange(&hub, b"GET \xff\0 x\r\n\r\n").starts_with("HTTP/1.1 400"));
    exchange(&hub, b"GNUTELLA NONSENSE\r\n\r\n");
    world.leaf("leaf", &hub, |_| {});
}

#[test]
fn startup_fails_if_the_port_is_in_use() {
    let world = World::new();
    let first = world.start("first", |_| {});
    let mut settings = world.settings("second");
    settings.section.listen = Some(first.address());
    let started = world.run(Gnutella::start(&world.host, settings));
    assert!(matches!(started, Err(StartError::Listen { .. })));
}

#[test]
fn externally_deleted_downloads_free_their_quota() {
    let world = World::new();
    let first_file = content(3 * CHUNK);
    let other = content(3 * CHUNK + 1);
    let hub = world.start("hub", |_| {});
    let _sharers = [("one", &first_file), ("other", &other)]
        .map(|(name, file)| world.sharer(name, &hub, file, |_| {}));
    let node = world.leaf("node", &hub, |section| {
        section.download_bytes = 5 * CHUNK as u64
    });
    world.fetch(&node, &first_file);
    std::fs::remove_dir_all(world.path("node/downloads")).expect("removed");
    world.fetch(&node, &other);
    assert_eq!(node.downloads(None, 9).len(), 1);
}

#[test]
fn connections_over_the_socket_limit_are_closed() {
    let world = World::new();
    let hub = world.start("hub", |section| section.sockets = 1);
    let _leaf = world.leaf("leaf", &hub, |_| {});
    assert_eq!(get(&hub, "/get/0/a.txt", ""), "");
}

#[test]
fn downloads_without_a_source_do_not_block_other_downloads() {
    let world = World::new();
    let file = content(CHUNK);
    let hub = world.start("hub", |_| {});
    let _sharer = world.sharer("one", &hub, &file, |_| {});
    let node = world.leaf("node", &hub, |_| {});
    for byte in 0..12 {
        world
            .run(node.download(hash(&[byte]), None))
            .expect("it begins");
    }
    world.fetch(&node, &file);
}
