//! The watchers of a node.

use holdfast_etcd::{Message, messages::*};
use holdfast_http::grpc::Deframer;
use holdfast_kv::etcd::watchers::{Bounds, NO_WATCH_ID, Watchers};
use holdfast_kv_core::{KeyRange, Kv, KvCommand, Put, etcd::users::Principal};
use std::sync::Arc;

const BOUNDS: Bounds = Bounds {
    watchers: 8,
    stream_bytes: 200,
    fragment_bytes: 1 << 20,
};

fn put(store: &mut Kv, key: &'static str) {
    store.execute(&KvCommand::Put(Put {
        key: key.into(),
        value: vec![0; 50].into(),
        return_previous: false,
    }));
}

/// Plays the task of a stream until it has nothing to do.
fn drain(watchers: &mut Watchers, stream: u64, store: &Kv) -> Vec<WatchResponse> {
    let mut frames = Deframer::new(usize::MAX);
    loop {
        let (outbox, is_behind) = watchers.take(stream);
        let chunks = outbox.into_chunks(ResponseHeader::default());
        chunks.into_iter().for_each(|chunk| frames.push(chunk));
        if !is_behind {
            let messages = std::iter::from_fn(|| frames.message().expect("a frame"));
            return messages
                .map(|message| Message::decode(message).expect("an answer"))
                .collect();
        }
        watchers.catch_up(stream, store);
    }
}

fn revisions(responses: &[WatchResponse], id: i64) -> Vec<i64> {
    let matching = responses.iter().filter(|response| response.watch_id == id);
    let pairs = matching
        .flat_map(|response| &response.events)
        .flat_map(|event| &event.kv);
    pairs.map(|pair| pair.mod_revision).collect()
}

fn watching(ranges: &[KeyRange]) -> (Watchers, u64) {
    let mut watchers = Watchers::new(BOUNDS);
    let stream = watchers.open(Principal::Anonymous, Arc::default());
    for keys in ranges {
        watchers.create(stream, keys.clone(), WatchCreateRequest::default(), 1);
    }
    (watchers, stream)
}

#[test]
fn full_stream_has_a_bounded_buffer_and_loses_no_events() {
    let ranges = [
        KeyRange::key("ab"),
        KeyRange::prefix("a"),
        KeyRange::between("ac", "c"),
    ];
    let (mut watchers, stream) = watching(&ranges);
    let mut store = Kv::new();
    for key in ["ab", "ac", "b", "c"].repeat(25) {
        put(&mut store, key);
        watchers.advance(&store);
    }
    assert!(watchers.queued_bytes(stream) < 2 * BOUNDS.stream_bytes);
    watchers.request_progress(stream, store.revision());
    let responses = drain(&mut watchers, stream, &store);
    for (id, key_indexes) in [(0, &[0][..]), (1, &[0, 1]), (2, &[1, 2])] {
        let expected = (2..102).filter(|revision| key_indexes.contains(&((revision - 2) % 4)));
        assert_eq!(revisions(&responses, id), expected.collect::<Vec<_>>());
    }
    let last = responses.last().expect("answers");
    assert_eq!(
        last.watch_id, NO_WATCH_ID,
        "the progress comes after all events"
    );
    assert_eq!(
        last.header.as_ref().map(|header| header.revision),
        Some(101)
    );
}

#[test]
fn a_compaction_cancels_only_the_watchers_that_are_behind() {
    let (mut watchers, slow) = watching(&[KeyRange::key("a")]);
    let quick = watchers.open(Principal::Anonymous, Arc::default());
    let mut store = Kv::new();
    watchers.create(quick, KeyRange::key("b"), WatchCreateRequest::default(), 1);
    for key in ["a", "a", "a", "b", "a"] {
        put(&mut store, key);
    }
    store.raise_floor(6).expect("a revision");
    watchers.advance(&store);
    assert_eq!(revisions(&drain(&mut watchers, quick, &store), 0), [5]);
    let responses = drain(&mut watchers, slow, &store);
    let last = responses.last().expect("answers");
    assert_eq!((last.canceled, last.compact_revision), (true, 6));
    assert_eq!(watchers.counts(), [2, 1, 0]);
}
