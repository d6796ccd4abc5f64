//! Messages as bytes.

use bytes::Bytes;
use holdfast_raft::{Body, Entry, Joint, Membership, Message, SnapshotMeta};
use proptest::{collection::vec, prelude::*};
use std::sync::Arc;

fn payload() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..20).prop_map(Bytes::from)
}

fn entry() -> impl Strategy<Value = Entry> {
    (any::<u64>(), any::<u64>(), payload()).prop_map(|(term, index, payload)| Entry {
        term,
        index,
        payload,
    })
}

fn meta() -> impl Strategy<Value = SnapshotMeta> {
    let ids = || vec(1..u64::MAX, 0..4);
    let joint = (ids(), ids(), any::<bool>()).prop_map(|(outgoing, learners_next, auto_leave)| {
        Arc::new(Joint {
            outgoing,
            learners_next,
            auto_leave,
        })
    });
    let joint = proptest::option::of(joint);
    (any::<u64>(), any::<u64>(), ids(), ids(), joint).prop_map(
        |(index, term, voters, learners, joint)| SnapshotMeta {
            index,
            term,
            membership: Arc::new(Membership { voters, learners }),
            joint,
        },
    )
}

fn numbers() -> impl Strategy<Value = (u64, u64, u64, bool, bool)> {
    // Numbers of one byte on the wire, and of ten.
    let number = || prop_oneof![4 => 0..6_u64, 1 => Just(u64::MAX), 1 => any::<u64>()];
    (number(), number(), number(), any::<bool>(), any::<bool>())
}

fn body() -> impl Strategy<Value = Body> {
    let contents = (vec(entry(), 0..3), vec(payload(), 0..3), meta());
    (0..19_u8, numbers(), contents).prop_map(|(kind, (a, b, c, x, y), contents)| {
        let (entries, payloads, meta) = contents;
        match kind {
            0 => Body::Vote {
                last_index: a,
                last_term: b,
                pre: x,
                transfer: y,
            },
            1 => Body::VoteReply { pre: x, granted: y },
            2 => Body::Append {
                prev_index: a,
                prev_term: b,
                commit: c,
                entries,
            },
            3 => Body::Appended { matched: a },
            4 => Body::AppendRejected {
                prev_index: a,
                hint_index: b,
                hint_term: c,
            },
            5 => Body::Heartbeat {
                commit: a,
                round: b,
            },
            6 => Body::HeartbeatReply { round: a },
            7 => Body::Snapshot { meta },
            8 => Body::Propose {
                incarnation: a,
                number: b,
                payloads,
            },
            9 => Body::ReadIndex {
                incarnation: a,
                context: b,
            },
            10 => Body::ReadIndexReply {
                incarnation: a,
                context: b,
                index: c,
            },
            11 => Body::TransferLeader { to: a },
            12 => Body::ProposalRejected {
                incarnation: a,
                number: b,
            },
            13 => Body::ReadRejected {
                incarnation: a,
                context: b,
            },
            14 => Body::Ask { incarnation: a },
            15 => Body::AskResponse {
                incarnation: a,
                has_log: x,
                is_member: y,
                leader: Some(b),
            },
            16 => Body::Admit {
                incarnation: a,
                until: b,
            },
            17 => Body::Rest {
                last: a,
                last_term: b,
                round: a ^ b,
            },
            _ => Body::TimeoutNow,
        }
    })
}

fn message() -> impl Strategy<Value = Message> {
    (any::<u64>(), any::<u64>(), any::<u64>(), body()).prop_map(|(from, to, term, body)| Message {
        from,
        to,
        term,
        body,
    })
}

/// As version 1 of the data directory has it, and as programs of that version send and read it.
#[test]
fn non_joint_snapshot_metadata_keeps_its_version_1_encoding() {
    let mut meta = SnapshotMeta {
        index: 300,
        term: 7,
        membership: Arc::new(Membership {
            voters: vec![1, 2, 3],
            learners: vec![9],
        }),
        joint: None,
    };
    let bytes = postcard::to_vec(&meta).unwrap();
    assert_eq!(bytes, [0xac, 2, 7, 3, 1, 2, 3, 1, 9]);
    meta.joint = Some(Arc::new(Joint {
        outgoing: vec![1, 4],
        learners_next: vec![4],
        auto_leave: true,
    }));
    let bytes = postcard::to_vec(&meta).unwrap();
    assert_eq!(bytes, [0xac, 2, 7, 3, 1, 2, 3, 7, 9, 0, 2, 2, 1, 4, 4]);
    assert_eq!(postcard::from_bytes::<SnapshotMeta>(&bytes).unwrap(), meta);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn message_round_trips_and_truncation_is_rejected(message in message()) {
        let bytes = postcard::to_vec(&message).unwrap();
        prop_assert_eq!(postcard::from_bytes::<Message>(&bytes).unwrap(), message);
        for cut in 0..bytes.len() {
            prop_assert!(postcard::from_bytes::<Message>(&bytes[..cut]).is_err());
        }
    }

    #[test]
    fn decoding_random_bytes_does_not_panic(bytes in vec(any::<u8>(), 0..100)) {
        let _ = postcard::from_bytes::<Message>(&bytes);
    }

    #[test]
    fn decoding_a_corrupted_message_does_not_panic(message in message(), at in any::<usize>(), byte in any::<u8>()) {
        let mut bytes = postcard::to_vec(&message).unwrap();
        let at = at % bytes.len();
        bytes[at] = byte;
        let _ = postcard::from_bytes::<Message>(&bytes);
    }
}
