//! Files over HTTP.

use crate::support::*;
use holdfast_gnutella_service::Gnutella;
use std::io::{Read, Write};

const FILE: &[u8] = b"0123456789";

fn start(world: &World, slots: usize) -> (Gnutella, String) {
    world.write("files/a b+c.txt", FILE);
    let node = world.start("node", |section| {
        (section.directories, section.upload_slots) = (vec![world.path("files")], slots)
    });
    (node, format!("/uri-res/N2R?{}", hash(FILE).urn()))
}

#[test]
fn files_are_served_by_hash_and_by_name_in_ranges() {
    let world = World::new();
    let (node, by_hash) = start(&world, 64);
    for (target, range, status, end) in [
        (&*by_hash, "", "200", "\r\n\r\n0123456789"),
        (
            "/get/0/a%20b+c.txt",
            "Range: bytes=2-4\r\n",
            "206",
            "\r\n\r\n234",
        ),
        (
            "/get/7/a+b%2Bc.txt",
            "Range: bytes=-2\r\n",
            "206",
            "\r\n\r\n89",
        ),
        (&by_hash, "Range: bytes=10-\r\n", "416", "\r\n\r\n"),
        ("/get/0/other.txt", "", "404", "\r\n\r\n"),
        ("/get/0/../node/shares", "", "404", "\r\n\r\n"),
    ] {
        let response = get(&node, target, range);
        assert!(
            &response[9..12] == status && response.ends_with(end),
            "{target}: {response}"
        );
    }
    let two = format!(
        "HEAD {by_hash} HTTP/1.1\r\n\r\nGET {by_hash} HTTP/1.1\r\nRange: bytes=9-\r\nConnection: close\r\n\r\n"
    );
    let responses = exchange(&node, two.as_bytes());
    for expected in [
        "Content-Length: 10\r\n",
        "Content-Range: bytes 9-9/10\r\n",
        &hash(FILE).urn(),
        "\r\n\r\nHTTP/1.1 206",
    ] {
        assert!(responses.contains(expected), "{expected} in {responses}");
    }
}

#[test]
fn a_client_without_a_slot_is_advised_to_retry() {
    let world = World::new();
    let (node, by_hash) = start(&world, 1);
    let mut first = connect(&node);
    write!(first, "GET {by_hash} HTTP/1.1\r\n\r\n").expect("sent");
    first.read_exact(&mut [0; 12]).expect("an answer");
    let rejected = get(&node, &by_hash, "");
    assert!(
        rejected.contains(" 503 ") && rejected.contains("Retry-After: 5"),
        "{rejected}"
    );
    drop(first);
    wait_for("a free slot", || get(&node, &by_hash, "").ends_with("789"));
}

#[test]
fn a_changed_file_is_served_only_under_its_new_hash() {
    let world = World::new();
    let (node, by_hash) = start(&world, 64);
    world.write("files/a b+c.txt", b"abcdefghij");
    let file = std::fs::File::open(world.path("files/a b+c.txt")).expect("open");
    file.set_modified(std::time::UNIX_EPOCH).expect("set");
    assert!(get(&node, &by_hash, "").contains(" 404 "));
    let new = format!("/uri-res/N2R?{}", hash(b"abcdefghij").urn());
    wait_for("a new scan", || {
        get(&node, &new, "").ends_with("abcdefghij")
    });
}

#[test]
fn response_has_a_filename_and_stale_if_range_returns_the_whole_file() {
    let world = World::new();
    world.write("files/café 1.txt", b"some");
    let node = world.start("node", |_| {});
    world.share(&node, "files");
    let request = |tag: &str| {
        get(
            &node,
            "/get/0/caf%C3%A9%201.txt",
            &format!("Range: bytes=2-\r\nIf-Range: \"{tag}\"\r\n"),
        )
    };
    assert!(
        request("old").ends_with("\r\n\r\nsome")
            && request(&hash(b"some").to_string()).ends_with("\r\n\r\nme")
    );
    assert!(request("old").contains("filename*=UTF-8''caf%C3%A9%201.txt"));
}
