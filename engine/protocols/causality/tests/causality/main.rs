//! Given histories, properties of clocks, and what is refused.
#![allow(clippy::disallowed_methods, reason = "a test reads its data")]

mod server;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use holdfast_causality::{Clock, HybridClock, HybridTime, Siblings, token, token::TokenError};
use proptest::{collection::btree_map, prelude::*};
use serde_json::Value;
use std::{cmp::Ordering, collections::BTreeMap};

type Key = Siblings<String, String>;

/// The union of the contexts that a step names.
fn seen(step: &Value, contexts: &BTreeMap<String, Clock<String>>) -> Clock<String> {
    let mut context = Clock::default();
    for name in step["seen"].as_array().into_iter().flatten() {
        context.merge(&contexts[name.as_str().expect("a name")]);
    }
    context
}

#[test]
fn reference_histories_yield_the_expected_values_and_contexts() {
    let Some(file) = holdfast_fixtures::public("version-vectors/histories.json") else {
        return;
    };
    let json = std::fs::read(file).expect("it is there");
    let histories: Vec<Value> = serde_json::from_slice(&json).expect("JSON");
    assert_eq!(histories.len(), 25);
    for history in &histories {
        let mut servers = BTreeMap::<String, Key>::new();
        let mut contexts = BTreeMap::new();
        for step in history["steps"].as_array().expect("steps") {
            let text = |name: &str| step[name].as_str().unwrap_or_default().to_owned();
            let context = seen(step, &contexts);
            let source = servers.get(&text("from")).cloned().unwrap_or_default();
            let field = if text("do") == "copy" { "to" } else { "at" };
            let server = servers.entry(text(field)).or_default();
            match step["do"].as_str() {
                Some("put") => {
                    let mut clock = server.context();
                    let dot = (text("at"), clock.increment(text("at")));
                    server.put(dot, &context, text("value"));
                }
                Some("delete") => server.delete(&context),
                Some("copy") => server.merge(&source),
                _ => {
                    let mut values: Vec<_> = server.values().iter().map(|(_, v)| v).collect();
                    values.sort();
                    assert_eq!(serde_json::json!(values), step["values"], "{history}");
                    let context = server.context();
                    assert_eq!(serde_json::json!(context), step["context"], "{history}");
                    contexts.insert(text("as"), context);
                }
            }
        }
    }
}

fn clocks() -> impl Strategy<Value = BTreeMap<u64, u64>> {
    btree_map(0..5_u64, 0..4_u64, 0..6)
}

proptest! {
    #[test]
    fn vector_clocks_are_partially_ordered_by_dominance(a in clocks(), b in clocks()) {
        let covers = |a: &BTreeMap<u64, u64>, b: &BTreeMap<u64, u64>| {
            b.iter().all(|(name, n)| a.get(name).copied().unwrap_or(0) >= *n)
        };
        let order = match (covers(&b, &a), covers(&a, &b)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Less),
            (false, true) => Some(Ordering::Greater),
            (false, false) => None,
        };
        let left = Clock::from(a);
        let other = Clock::from(b);
        prop_assert_eq!(left.partial_cmp(&other), order);
        let mut all = left.clone();
        let mut common = left.clone();
        all.merge(&other);
        common.meet(&other);
        prop_assert!(all >= left && all >= other && common <= left && common <= other);
    }

    #[test]
    fn token_decoder_rejects_arbitrary_text_without_panicking(text in "[A-Za-z0-9_-]{0,60}") {
        prop_assert!(token::decode::<u64>(b"key", &text).is_err());
    }
}

#[test]
fn token_is_valid_only_for_its_key() {
    let clock: Clock<u64> = [(7, 3), (9, 1)].into_iter().collect();
    let good = token::encode(b"key", &clock);
    assert_eq!(token::decode(b"key", &good), Ok(clock));
    let read = |key: &[u8], text: &str| token::decode::<u64>(key, text);
    assert_eq!(read(b"other", &good), Err(TokenError::OtherKey));
    assert_eq!(read(b"key", &good[1..]), Err(TokenError::Corrupt));
    let mut later = vec![2, 0];
    later.extend(crc32c::crc32c(&later).to_le_bytes());
    later.extend(crc32c::crc32c(b"key").to_le_bytes());
    let later = URL_SAFE_NO_PAD.encode(later);
    assert_eq!(read(b"key", &later), Err(TokenError::Version(2)));
}

#[test]
fn hybrid_clock_preserves_causality_and_rejects_excessive_skew() {
    let mut clock = HybridClock::new(1_000);
    let first = clock.tick(5_000);
    assert!(
        clock.tick(4_000) > first,
        "the machine's clock was set back"
    );
    let sent = HybridTime {
        wall: 5_900,
        count: 4,
    };
    let received = clock.receive(5_000, sent).expect("within the bound");
    assert!(received > sent);
    let future = HybridTime {
        wall: 9_000,
        count: 0,
    };
    let error = clock.receive(5_000, future).expect_err("too far ahead");
    assert_eq!((error.ahead_ns, error.bound_ns), (4_000, 1_000));
    assert!(clock.tick(5_950) < future, "our clock did not move");
}
