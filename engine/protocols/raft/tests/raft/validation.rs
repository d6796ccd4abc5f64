//! Settings and messages that the core must reject.

use crate::world::{World, config, voters};
use holdfast_raft::{Body, Config, Entry, Message, Raft, Recovered};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

#[test]
fn invalid_settings_are_rejected() {
    let mistakes: [fn(&mut Config); 10] = [
        |config| config.id = 0,
        |config| config.membership.voters = vec![0, 1],
        |config| config.membership.voters = vec![2, 1],
        |config| config.membership.learners = vec![3, 3],
        |config| config.membership.learners = vec![2],
        |config| config.heartbeat_interval = 0,
        |config| config.heartbeat_interval = config.election_timeout,
        |config| config.max_inflight_messages = 0,
        |config| config.lease_reads = true,
        |config| config.max_clock_drift_ppm = 1_000_000,
    ];
    for mistake in mistakes {
        let mut config = config(1, voters(&[1, 2]));
        mistake(&mut config);
        let rng = ChaCha8Rng::seed_from_u64(0);
        let started = Raft::new(config.clone(), Recovered::default(), rng, 0);
        assert!(started.is_err(), "{config:?}");
    }
}

#[test]
fn malformed_appends_are_ignored() {
    let append = |from, to, index, term| Message {
        from,
        to,
        term: 2,
        body: Body::Append {
            prev_index: 1,
            prev_term: 1,
            commit: 0,
            entries: vec![Entry {
                term,
                index,
                payload: "x".into(),
            }],
        },
    };
    let cases = [
        ("well formed", append(1, 2, 2, 2), 2),
        ("no sender", append(0, 2, 2, 2), 1),
        ("from itself", append(2, 2, 2, 2), 1),
        ("for another node", append(1, 3, 2, 2), 1),
        ("gap in the indexes", append(1, 2, 3, 2), 1),
        ("decreasing term", append(1, 2, 2, 0), 1),
        ("entry of a later term", append(1, 2, 2, 3), 1),
    ];
    for (name, message, expected) in cases {
        let mut world = World::new(3, |_| {});
        world.elect(1);
        world.call(2, |raft, now| raft.handle_message(now, message));
        let raft = world.raft(2);
        assert_eq!(
            (raft.term(), raft.last_index()),
            (expected, expected),
            "{name}"
        );
    }
}
