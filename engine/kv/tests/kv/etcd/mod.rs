//! etcd's commands on a store, and the deadlines of leases.

mod files;
mod watchers;

use bytes::Bytes;
use holdfast_etcd::{Error, Message, messages::*};
use holdfast_kv_core::etcd::{
    command::{Action, Applied, EtcdCommand},
    lessor::Lessor,
    users::{Grant, Principal, UserChange, Users},
};
use holdfast_kv_core::{KeyRange, Kv, KvCommand, budget::Budget};
use holdfast_replica::{Command, StateMachine};
use proptest::prelude::*;
use std::time::Duration;

fn apply(store: &mut Kv, payload: &Bytes) -> Bytes {
    let index = 0;
    let time = 0;
    store.apply(Command {
        index,
        time,
        payload,
    })
}

fn apply_etcd(store: &mut Kv, action: Action, request: &impl Message) -> Result<Applied, Error> {
    let command = EtcdCommand::encode(&Principal::Node, &action, &request.encode_to_vec());
    Applied::decode(apply(store, &command))
}

fn put(key: u8, lease: i64) -> PutRequest {
    PutRequest {
        key: vec![b'a' + key].into(),
        value: vec![key; 3].into(),
        lease,
        ..PutRequest::default()
    }
}

fn snapshot(store: &Kv) -> Vec<u8> {
    store.snapshot_chunks().flatten().collect()
}

fn everything(store: &Kv, revision: i64) -> Result<RangeResponse, Error> {
    let request = RangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        revision,
        ..RangeRequest::default()
    };
    store.execute_range(&request, &mut Budget::unlimited())
}

/// Applies the command that three numbers encode.
fn play(store: &mut Kv, (kind, key, lease): (u8, u8, i64)) -> Result<(u64, Bytes), Error> {
    let delete = DeleteRangeRequest {
        key: put(key, 0).key,
        range_end: put(key + 2, 0).key,
        prev_kv: true,
    };
    let revision = store.revision() as i64 - i64::from(key);
    let both = TxnRequest {
        success: vec![put(key + 2, lease).into(), delete.clone().into()],
        ..TxnRequest::default()
    };
    let applied = match kind {
        0..3 => apply_etcd(store, Action::Put, &put(key, lease)),
        3 => apply_etcd(store, Action::Delete, &delete),
        4 => apply_etcd(store, Action::Txn, &both),
        5 => apply_etcd(
            store,
            Action::Grant {
                id: lease + 1,
                ttl: 5,
            },
            &Empty {},
        ),
        6 => apply_etcd(store, Action::Revoke { id: lease }, &Empty {}),
        _ => apply_etcd(store, Action::Compact { revision }, &Empty {}),
    };
    applied.map(|applied| (applied.revision, applied.response))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn sweeps_and_snapshots_change_nothing_that_a_client_sees(
        commands in prop::collection::vec((0..8_u8, 0..5_u8, 0..3_i64), 1..60),
    ) {
        let (mut plain, mut stirred) = (Kv::new(), Kv::new());
        for command in commands {
            prop_assert_eq!(play(&mut plain, command), play(&mut stirred, command));
            stirred.sweep(command.1.into());
            stirred = stirred.read_snapshot(&mut &snapshot(&stirred)[..]).expect("it was written");
            for revision in 0..=plain.revision() as i64 {
                prop_assert_eq!(everything(&plain, revision), everything(&stirred, revision));
                prop_assert_eq!(plain.hash_up_to(revision), stirred.hash_up_to(revision));
            }
        }
        for store in [&mut plain, &mut stirred] {
            store.sweep(usize::MAX);
        }
        prop_assert_eq!(snapshot(&plain), snapshot(&stirred));
    }

    #[test]
    fn arbitrary_log_entries_do_not_crash_a_replica(kind in 0..14_u8, rest in prop::collection::vec(0..40_u8, 0..24)) {
        let mut store = Kv::new();
        apply(&mut store, &[&[0x40, 1, kind], &rest[..]].concat().into());
        prop_assert!(store.read_snapshot(&mut &snapshot(&store)[..]).is_ok());
    }
}

#[test]
fn snapshot_format_stays_at_version_1_until_the_first_etcd_command() {
    let mut store = Kv::new();
    let command = KvCommand::Put(holdfast_kv_core::Put {
        key: "a".into(),
        value: "1".into(),
        return_previous: false,
    });
    apply(&mut store, &command.encode());
    assert_eq!(snapshot(&store)[0], 1);
    apply_etcd(&mut store, Action::Grant { id: 7, ttl: 5 }, &Empty {}).expect("granted");
    apply_etcd(&mut store, Action::Put, &put(0, 7)).expect("put");
    assert_eq!((snapshot(&store)[0], store.lease_of(b"a")), (2, Some(7)));
    // A put without a lease takes the key from its lease, through either interface.
    apply(&mut store, &command.encode());
    store.revoke(7).expect("it lives");
    assert!(store.get(b"a").is_some());
}

#[test]
fn transaction_over_budget_is_rolled_back() {
    let mut store = Kv::new();
    for key in 0..4 {
        store.execute_put(&put(key, 0)).expect("put");
    }
    let all = RangeRequest {
        key: "a".into(),
        range_end: "z".into(),
        ..RangeRequest::default()
    };
    let txn = TxnRequest {
        success: vec![put(9, 0).into(), all.into()],
        ..TxnRequest::default()
    };
    let before = snapshot(&store);
    assert!(store.execute_txn(&txn, Budget::within(3, 1000)).is_err());
    assert_eq!((snapshot(&store), store.key_count()), (before, 4));
}

#[test]
fn stale_expiry_does_not_revoke_a_renewed_lease() {
    let mut store = Kv::new();
    let mut lessor = Lessor::default();
    let at = Duration::from_secs;
    store.metadata.leases.grant(1, 10).expect("granted");
    lessor.observe(&store.metadata.leases, at(100), 1_000);
    assert_eq!(
        lessor.due(&store.metadata.leases, at(110), 9),
        [],
        "its clock may be fast"
    );
    let due = lessor.due(&store.metadata.leases, at(111), 9);
    store.metadata.leases.renew(1);
    store.expire(due[0].0, due[0].1);
    lessor.observe(&store.metadata.leases, at(112), 0);
    assert_eq!(lessor.due(&store.metadata.leases, at(121), 9), []);
    let due = lessor.due(&store.metadata.leases, at(122), 9);
    store.expire(due[0].0, due[0].1);
    assert_eq!(store.metadata.leases.len(), 0);
}

#[test]
fn lease_ttl_resumes_from_the_last_checkpoint_after_a_restart() {
    let mut store = Kv::new();
    let mut lessor = Lessor::default();
    let at = Duration::from_secs;
    let leases = &mut store.metadata.leases;
    leases.grant(1, 3_600).expect("granted");
    lessor.observe(leases, at(0), 0);
    for (id, stamp, left) in lessor.long_lived(at(3_000), at(300)) {
        leases.checkpoint(id, stamp, left);
    }
    let mut restarted = Lessor::default();
    restarted.observe(leases, at(0), 0);
    assert_eq!(restarted.left(1, at(0)), Some(at(601)));
}

#[test]
fn checkpoint_applied_after_a_restart_shortens_the_lease() {
    let at = Duration::from_secs;
    for is_from_snapshot in [false, true] {
        let mut leases = Kv::new().metadata.leases.clone();
        leases.grant(1, 700).expect("granted");
        leases.grant(2, 700).expect("granted");
        let mut lessor = Lessor::default();
        lessor.observe(&leases, at(0), 0);

        leases.checkpoint(1, 1, 100);
        leases.checkpoint(2, 2, 699);
        if is_from_snapshot {
            let bytes = postcard::to_vec(&leases).expect("encoded");
            leases = postcard::from_bytes(&bytes).expect("decoded");
        }
        lessor.observe(&leases, at(5), 0);
        assert_eq!(lessor.left(1, at(5)), Some(at(100)));
        assert_eq!(lessor.left(2, at(5)), Some(at(695)), "never extended");
        assert_eq!(lessor.due(&leases, at(105), 9), [(1, 1)]);
    }
}

#[test]
fn permissions_cover_a_range_only_if_the_grants_leave_no_gap() {
    let mut users = Users::default();
    let mut change = |change| users.apply(change).expect("it is valid");
    for (user, role) in [("root", "root"), ("u", "r")] {
        change(UserChange::AddUser(user.into(), None));
        change(UserChange::AddRole(role.into()));
        change(UserChange::GrantRole {
            user: user.into(),
            role: role.into(),
        });
    }
    for (kind, key, end) in [(2, "c", "e"), (0, "a", "c"), (0, "f", ""), (0, "x", "\0")] {
        let key = key.into();
        let end = end.into();
        change(UserChange::Permit("r".into(), Grant { kind, key, end }));
    }
    change(UserChange::Enable);
    let principal = Principal::User("u".into(), users.users["u"].epoch);
    let rights = users.rights(&principal).expect("known").expect("not root");
    for (keys, reads, writes) in [
        (KeyRange::between("b", "e"), true, false),
        (KeyRange::prefix("d"), true, true),
        (KeyRange::between("d", "g"), false, false),
        (KeyRange::key("f"), true, false),
        (KeyRange::prefix("f"), false, false),
        (KeyRange::from("y"), true, false),
        (KeyRange::all(), false, false),
    ] {
        let kinds = [PermissionType::READ, PermissionType::WRITE];
        assert_eq!(
            kinds.map(|kind| rights.cover(kind, &keys)),
            [reads, writes],
            "{keys:?}"
        );
    }
}

#[test]
fn the_commands_of_a_recovery_skip_revisions_even_if_the_store_is_full() {
    let mut store = Kv::new();
    apply_etcd(&mut store, Action::Put, &put(0, 0)).unwrap();
    let alarm = Action::Alarm {
        node: 2,
        kind: AlarmType::NOSPACE.0,
        is_raised: true,
    };
    apply_etcd(&mut store, alarm, &PutRequest::default()).unwrap();
    let before = store.revision();

    for command in store.skip_commands(1000) {
        Applied::decode(apply(&mut store, &command)).unwrap();
    }

    assert_eq!(store.revision(), before + 1000);
    assert_eq!(everything(&store, 0).unwrap().kvs.len(), 1);
    assert_eq!(
        everything(&store, before as i64).err(),
        Some(Error::COMPACTED)
    );
}
