//! Downloads from sources that are honest, odd or lying.

use crate::support::*;
use holdfast_gnutella_service::{DownloadState, DownloadStatus, Gnutella, SourceState};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

const LENGTH: usize = 12 * CHUNK + 100;

fn dishonest_sources(status: &DownloadStatus) -> usize {
    status
        .sources
        .iter()
        .filter(|source| source.state == SourceState::Lied)
        .count()
}

/// Downloads the file from one source with scripted responses.
fn fetch_from(
    respond: impl Fn(&[u8], usize, usize) -> Vec<u8> + Send + Sync + 'static,
) -> DownloadStatus {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |_| {});
    let served = file.clone();
    let _front = world.front("front", &hub, &file, move |start, end| {
        respond(&served, start, end)
    });
    world.find(&hub, 1);
    world.fetch(&hub, &file)
}

#[test]
fn chunks_come_from_several_sources() {
    let world = World::new();
    let file = content(200 * CHUNK);
    let hub = world.start("hub", |_| {});
    let _sharers = ["one", "two"].map(|name| world.sharer(name, &hub, &file, |_| {}));
    world.find(&hub, 2);
    let status = world.fetch(&hub, &file);
    assert_eq!((status.sources.len(), dishonest_sources(&status)), (2, 0));
    assert!(
        status.sources.iter().all(|source| source.bytes > 0),
        "{status:?}"
    );
}

#[test]
fn download_succeeds_with_one_honest_source_among_dishonest_ones() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |_| {});
    let lies = [
        vec![1; LENGTH],
        vec![2; LENGTH],
        vec![3; 5000],
        vec![4; 3 * LENGTH],
    ];
    let front = |(at, lie): (usize, Vec<u8>)| {
        world.front(&format!("liar{at}"), &hub, &file, move |start, end| {
            part(&lie, start.min(lie.len() - 1), end)
        })
    };
    let _dishonest = Vec::from_iter(lies.into_iter().enumerate().map(front));
    // The honest source is busy at first, so that the dishonest sources are used.
    let requests = AtomicUsize::new(0);
    let served = file.clone();
    let _honest = world.front("honest", &hub, &file, move |start, end| {
        match requests.fetch_add(1, SeqCst) {
            0 => http_response("503 Busy", "Retry-After: 1\r\n", b""),
            _ => part(&served, start, end),
        }
    });
    world.find(&hub, 5);
    let status = world.fetch(&hub, &file);
    let ready = status
        .sources
        .iter()
        .filter(|source| source.state == SourceState::Ready);
    assert!(
        dishonest_sources(&status) >= 1
            && ready.clone().any(|source| source.bytes >= LENGTH as u64),
        "{status:?}"
    );
}

#[test]
fn download_from_only_a_dishonest_source_fails_and_leaves_no_file() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |section| {
        section.download_timeout = Duration::from_millis(300)
    });
    let _dishonest = world.front("liar", &hub, &file, |start, end| {
        part(&vec![1; LENGTH], start, end)
    });
    world.find(&hub, 1);
    world
        .run(hub.download(hash(&file), None))
        .expect("it begins");
    let status = world
        .run(hub.download_ended(hash(&file)))
        .expect("it is known");
    assert_eq!(
        (status.state, dishonest_sources(&status)),
        (DownloadState::Failed, 1)
    );
    assert_eq!(
        std::fs::read_dir(world.path("hub/downloads"))
            .expect("a folder")
            .count(),
        0
    );
    let _honest = world.sharer("honest", &hub, &file, |_| {});
    world.find(&hub, 2);
    world.fetch(&hub, &file);
}

#[test]
fn a_source_that_ignores_ranges_is_read_once() {
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    fetch_from(move |file, _, _| {
        count.fetch_add(1, SeqCst);
        http_response("200 OK", "", file)
    });
    assert_eq!(requests.load(SeqCst), 1);
}

#[test]
fn sources_may_send_more_or_less_than_the_range() {
    fetch_from(|file, start, end| part(file, start.saturating_sub(9), end + 1000));
    fetch_from(|file, start, end| part(file, start, end.min(start + 5000)));
}

#[test]
fn source_that_disconnects_and_then_ignores_ranges_is_retried() {
    let requests = AtomicUsize::new(0);
    fetch_from(
        move |file, start, end| match requests.fetch_add(1, SeqCst) {
            0..3 => part(file, start, end),
            3 => http_response("200 OK", "Connection: close\r\n", file)[..500].to_vec(),
            _ => http_response("200 OK", "", file),
        },
    );
}

#[test]
fn unresponsive_source_does_not_block_the_download() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |_| {});
    let _sources = (
        world.front("silent", &hub, &file, |_, _| Vec::new()),
        world.sharer("honest", &hub, &file, |_| {}),
    );
    world.find(&hub, 2);
    let status = world.fetch(&hub, &file);
    assert!(
        status
            .sources
            .iter()
            .all(|source| source.state == SourceState::Ready),
        "{status:?}"
    );
}

#[test]
fn download_from_a_firewalled_source_uses_push() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |_| {});
    let _sharer = world.sharer("one", &hub, &file, |section| section.firewalled = true);
    let node = world.leaf("two", &hub, |_| {});
    assert!(world.find(&node, 1).sources[0].needs_push);
    world.fetch(&node, &file);
}

#[test]
fn download_resumes_after_a_restart_and_refetches_lost_chunks() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |_| {});
    let limit = Arc::new(AtomicUsize::new(5 * CHUNK));
    let served = file.clone();
    let served_limit = limit.clone();
    let _front = world.front("front", &hub, &file, move |start, end| {
        if end <= served_limit.load(SeqCst) {
            part(&served, start, end)
        } else {
            Vec::new()
        }
    });
    let node = world.leaf("node", &hub, |_| {});
    world
        .run(node.download(hash(&file), Some("../mine.ogg")))
        .expect("it begins");
    let bytes = |node: &Gnutella| {
        node.download_status(hash(&file))
            .expect("it is known")
            .bytes
    };
    wait_for("five pieces", || bytes(&node) == 5 * CHUNK as u64);
    world.run(node.shutdown());
    let mut partial = file[..5 * CHUNK].to_vec();
    partial[CHUNK + 1] ^= 1;
    world.write(&format!("node/partial/{}", hash(&file)), &partial);
    world.write("node/downloads/mine.ogg", b"another file");
    limit.store(LENGTH, SeqCst);

    let node = world.leaf("node", &hub, |_| {});
    let status = world
        .run(node.download_ended(hash(&file)))
        .expect("it is known");
    assert_eq!(
        (status.sources[0].bytes, dishonest_sources(&status)),
        ((LENGTH - 4 * CHUNK) as u64, 0)
    );
    assert_eq!(
        world.fetch(&node, &file).name,
        format!("mine-{}-1.ogg", hash(&file))
    );
    world
        .run(node.remove_download(hash(&file)))
        .expect("removed");
    assert_eq!(
        std::fs::read_dir(world.path("node/downloads"))
            .expect("a folder")
            .count(),
        1
    );
}

#[test]
fn download_over_quota_fails_and_names_the_config_key() {
    let world = World::new();
    let file = content(LENGTH);
    let hub = world.start("hub", |section| {
        (section.download_bytes, section.download_timeout) = (1000, Duration::from_millis(100))
    });
    let _sharer = world.sharer("one", &hub, &file, |_| {});
    world.find(&hub, 1);
    world
        .run(hub.download(hash(&file), None))
        .expect("it begins");
    let error = world
        .run(hub.download_ended(hash(&file)))
        .expect("it is known")
        .error;
    assert!(error.is_some_and(|error| error.contains("gnutella.download_bytes")));
}

#[test]
fn an_empty_file_is_downloaded() {
    let world = World::new();
    let hub = world.start("hub", |_| {});
    let _sharer = world.sharer("one", &hub, b"", |_| {});
    world.fetch(&hub, b"");
}

#[test]
fn a_corrupt_record_never_reports_the_wrong_file_as_downloaded() {
    let world = World::new();
    let file = content(LENGTH);
    let other = content(LENGTH + 1);
    let hub = world.start("hub", |_| {});
    let _sharers = [("one", &file), ("two", &other)]
        .map(|(name, bytes)| world.sharer(name, &hub, bytes, |_| {}));
    let node = world.leaf("node", &hub, |_| {});
    world.fetch(&node, &file);
    let path = world.fetch(&node, &other).path.unwrap();
    world.run(node.shutdown());

    // One record is written to the place of another.
    let record = |bytes| world.path(&format!("node/records/{}", hash(bytes)));
    std::fs::copy(record(&other), record(&file)).unwrap();
    // The other file is corrupted between its verification and its rename.
    std::fs::remove_file(path).unwrap();
    world.write(&format!("node/partial/{}", hash(&other)), &[0; LENGTH + 1]);

    let node = world.leaf("node", &hub, |_| {});
    world.fetch(&node, &file);
    world.fetch(&node, &other);
}
