//! Automatic compaction of old versions.

use crate::apply;
use holdfast_kv::{KvSection, Retention};
use holdfast_kv_core::{Kv, KvCommand, Put, VERSION_BYTES};
use std::time::Duration;

const NO_BOUNDS: KvSection = KvSection {
    history_versions: 0,
    history_bytes: 0,
    history_age: Duration::ZERO,
    quota_bytes: 0,
    memory_bytes: 0,
};

fn put(kv: &mut Kv, key: String) {
    let put = Put {
        key: key.into(),
        value: vec![0; 99].into(),
        return_previous: false,
    };
    apply(kv, &KvCommand::Put(put));
}

/// Compacts what is due. Returns the number of compactions.
fn keep(retention: &mut Retention, bounds: &KvSection, kv: &mut Kv, second: u64) -> usize {
    let mut steps = 0;
    while let Some(revision) = retention.due(bounds, kv, Duration::from_secs(second)) {
        apply(kv, &KvCommand::Compact { revision });
        steps += 1;
    }
    steps
}

/// Puts a key each second for a thousand seconds. Returns the store, and the number of compactions.
fn run(bounds: KvSection, key: impl Fn(u64) -> String) -> (Kv, usize) {
    let mut kv = Kv::new();
    let mut retention = Retention::default();
    let mut steps = 0;
    for second in 0..1000 {
        put(&mut kv, key(second));
        steps += keep(&mut retention, &bounds, &mut kv, second);
    }
    (kv, steps)
}

#[test]
fn retained_history_stays_close_to_each_limit() {
    let by_number = KvSection {
        history_versions: 200,
        ..NO_BOUNDS
    };
    let by_bytes = KvSection {
        history_bytes: 200 * (100 + VERSION_BYTES),
        ..NO_BOUNDS
    };
    let by_age = KvSection {
        history_age: Duration::from_secs(200),
        ..NO_BOUNDS
    };
    for (bounds, retained, max_steps) in [
        (by_number, 175..=200, 35),
        (by_bytes, 175..=200, 35),
        (by_age, 200..=204, 250),
        (NO_BOUNDS, 999..=999, 0),
    ] {
        let (kv, steps) = run(bounds, |_| "a".to_owned());
        assert!(
            retained.contains(&kv.size().old_versions) && steps <= max_steps,
            "{bounds:?}: {:?} after {steps}",
            kv.size()
        );
    }
}

#[test]
fn new_keys_do_not_count_toward_the_history_limit() {
    let bounds = KvSection {
        history_versions: 10,
        ..NO_BOUNDS
    };
    assert_eq!(run(bounds, |second| second.to_string()).1, 0);
}

#[test]
fn long_history_is_compacted_in_steps() {
    let mut kv = Kv::new();
    (0..35_000).for_each(|n| put(&mut kv, (n % 7).to_string()));
    let bounds = KvSection {
        history_versions: 8,
        ..NO_BOUNDS
    };
    assert_eq!(keep(&mut Retention::default(), &bounds, &mut kv, 0), 4);
    assert_eq!((kv.key_count(), kv.size().old_versions), (7, 7));
}
