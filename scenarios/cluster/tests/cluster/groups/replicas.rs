//! A group of three: gossip, file transfers, state comparisons, failing state machines, scrubs and rollbacks.

use crate::groups::{
    MACHINE,
    cluster::{Cluster, SETTLE_TIME},
    journal::Journal,
    member::{ELECTION_TIMEOUT, SNAPSHOT_ENTRIES, address, config, directory},
    run,
};
use bytes::Bytes;
use futures_util::future::{join, try_join_all};
use holdfast_host::{Host, write_durably};
use holdfast_replica::{Extras, Fetched, GroupCommand, GroupConfig, MAX_GOSSIP_BYTES, Mark};
use std::{iter::from_fn, path::Path, time::Duration};

#[test]
fn gossip_reaches_exactly_its_recipients_in_order() {
    run(|_, host| async move {
        let (cluster, [leader, recipient, other]) = Cluster::start(&host).await;
        let sender = cluster.replicas[leader].gossip();
        let listeners = [recipient, other].map(|index| cluster.replicas[index].gossip().listen());
        let mut messages = Vec::from_iter((0..100).map(|number| Bytes::from(vec![number])));
        messages.push(vec![0; MAX_GOSSIP_BYTES].into());
        for message in &messages {
            sender.broadcast(message);
        }
        host.sleep(SETTLE_TIME).await;
        messages.push("private".into());
        sender.send_to(recipient as u64 + 1, &messages[101]);
        host.sleep(SETTLE_TIME).await;

        let received = listeners.map(|mut from| Vec::from_iter(from_fn(|| from.try_recv().ok())));
        assert_eq!(received, [&messages[..], &messages[..101]]);
    });
}

#[test]
fn gossip_backs_off_from_a_crashed_member_and_finds_its_new_address() {
    run(|world, host| async move {
        let (mut cluster, [leader, moving, _]) = Cluster::start(&host).await;
        let sender = cluster.replicas[leader].gossip();
        let message = Bytes::from("message");
        sender.broadcast(&message);
        host.sleep(SETTLE_TIME).await;

        cluster.members[moving].kill();
        let machine = world.number(MACHINE).expect("it is running");
        let connections = || world.tasks_started(machine, "replica-gossip");
        let before = connections();
        for _ in 0..30 {
            host.sleep(SETTLE_TIME).await;
            sender.broadcast(&message);
        }
        assert_eq!(connections() - before, 1);

        let started = cluster.restart_at(moving, address(7)).await;
        started.expect("it starts");
        let command = GroupCommand::Add {
            node: moving as u64 + 1,
            address: address(7).to_string(),
        };
        let changed = cluster.replicas[leader].change_group(command).await;
        assert_eq!(changed, Ok(Ok(())));
        let listener = cluster.replicas[moving].gossip().listen();
        let is_received = || {
            sender.broadcast(&message);
            !listener.is_empty()
        };
        cluster
            .until("gossip at the new address", is_received)
            .await;
    });
}

/// Starts a cluster whose members also run the group `files`.
async fn start_with_files(host: &Host) -> (Cluster, impl Send) {
    let (cluster, _) = Cluster::start(host).await;
    let groups = cluster.replicas.iter().zip(1..).map(|(replica, id)| {
        let group = GroupConfig {
            name: "files".into(),
            directory: "/files".into(),
            segment_bytes: 1 << 10,
            snapshot_chunk_bytes: 1 << 10,
            settings: config(id, 3).settings,
            rest_after: ELECTION_TIMEOUT,
        };
        let extras = Extras {
            disk_machine: Some(Box::new(Journal::default())),
            ..Extras::default()
        };
        Box::pin(replica.start_group(group, (), extras))
    });
    let groups = try_join_all(groups).await.expect("they start");
    let has_leader = || (groups.iter()).any(|group| group.disk().standing().borrow().leads);
    cluster.until("a second group", has_leader).await;
    host.sleep(2 * ELECTION_TIMEOUT).await;
    (cluster, groups)
}

#[test]
fn a_file_is_reported_as_missing_only_if_all_members_respond() {
    run(|_, host| async move {
        let (cluster, _groups) = start_with_files(&host).await;
        let fetch = |group| cluster.replicas[0].fetch_file(group, "missing", Path::new("/file"));
        assert_eq!(fetch("files").await, Fetched::Nowhere);
        assert_eq!(fetch("unknown").await, Fetched::Unknown);
        cluster.members[1].kill();
        assert_eq!(fetch("files").await, Fetched::Unknown);
    });
}

#[test]
fn a_fetched_file_equals_its_source_whichever_disk_operation_fails() {
    const RECEIVER: usize = 0;
    const OWNER: usize = 1;
    run(|_, host| async move {
        let (cluster, _groups) = start_with_files(&host).await;
        let disk = |index: usize| cluster.members[index].disk();
        let store = |index, bytes: &[u8]| {
            write_durably(&mut disk(index).inner, Path::new("/"), "file", bytes).unwrap();
        };
        let path = Path::new("/file");
        let errors = [RECEIVER, OWNER].map(|index| (0..4).map(move |at| (100, index, Some(at))));
        let two_chunks = ((256 << 10) + 500, OWNER, None);
        for (bytes, index, fails_after) in errors.into_iter().flatten().chain([two_chunks]) {
            let source = Vec::from_iter((0..bytes).map(|at| (at % 251) as u8));
            store(OWNER, &source);
            store(RECEIVER, &vec![1; bytes + 1]);
            let open_files = disk(index).inner.open_count();
            disk(index).fails_after = fails_after;
            let fetch = cluster.replicas[RECEIVER].fetch_file("files", "file", path);
            let fetched = fetch.await;
            disk(index).fails_after = None;

            if disk(RECEIVER).inner.contents(path).ok() == Some(source) {
                assert_eq!(fetched, Fetched::There);
            } else {
                assert_eq!((fetched, fails_after.is_some()), (Fetched::Unknown, true));
            }
            assert_eq!(disk(index).inner.open_count(), open_files);
        }
    });
}

#[test]
fn only_a_majority_with_the_same_build_stops_a_member_whose_state_differs() {
    for role in 0..3 {
        run(move |_, host| async move {
            let (mut cluster, roles) = Cluster::start(&host).await;
            let odd = roles[role];
            let rest = [(odd + 1) % 3, (odd + 2) % 3];
            for (divergences, build, is_split) in [
                ([0, 1, 2], 0, true),
                ([0, 0, 0], 0, false),
                ([1, 0, 0], 1, false),
                ([1, 0, 0], 0, false),
            ] {
                assert_eq!((0..3).find_map(|index| cluster.failure(index)), None);
                for (index, divergence) in [odd, rest[0], rest[1]].into_iter().zip(divergences) {
                    cluster.members[index].journal.lock().divergence = divergence;
                }
                cluster.replicas[odd].set_build(build);
                cluster.write(roles[0], 1).await;
                assert_eq!(cluster.replicas[rest[0]].compare().await, Ok(()));
                host.sleep(ELECTION_TIMEOUT).await;
                for replica in &cluster.replicas {
                    assert_eq!(replica.split_at().is_some(), is_split);
                }
            }
            assert!(cluster.failure(odd).is_some());
            assert_eq!(rest.map(|index| cluster.failure(index)), [None, None]);
            expect_unusable(&mut cluster, odd).await;

            // One of two members is no majority.
            let replica = &cluster.replicas[rest[0]];
            let node = odd as u64 + 1;
            while replica.status().await.expect("it runs").members.len() > 2 {
                // The request fails until a stopped leader has a successor.
                let _ = replica.change_group(GroupCommand::Remove { node }).await;
                host.sleep(SETTLE_TIME).await;
            }
            cluster.members[rest[0]].journal.lock().divergence = 1;
            assert_eq!(replica.compare().await, Ok(()));
            let is_split = || rest.map(|index| cluster.replicas[index].split_at().is_some());
            cluster.until("a split", || is_split() == [true; 2]).await;
        });
    }
}

async fn expect_unusable(cluster: &mut Cluster, index: usize) {
    let mark = Mark::find(&mut cluster.members[index].disk().inner, directory());
    assert_eq!(mark.unwrap().map(|(mark, _)| mark), Some(Mark::Unusable));
    assert!(cluster.replicas[index].starts_again());
    assert!(cluster.members[index].journal.lock().is_closed);
    let started = cluster.restart_at(index, address(index as u64 + 1)).await;
    assert!(started.is_err(), "a replica starts with unusable data");
}

#[test]
fn an_error_of_the_disk_machine_during_a_snapshot_stops_its_replica() {
    // Each role is an index into the leader, the follower that needs a snapshot, and the other follower.
    for (method, role) in [
        ("copy_to", 0),
        ("release", 0),
        ("replace", 1),
        ("persist", 2),
    ] {
        run(move |_, host| async move {
            let (mut cluster, roles) = Cluster::start(&host).await;
            let [leader, absent, other] = roles;
            let victim = roles[role];
            cluster.members[absent].kill();
            cluster.write(leader, 2 * SNAPSHOT_ENTRIES).await;
            cluster.restart(absent).await;
            cluster.members[victim].journal.lock().fails = method;
            if victim == other {
                cluster.catch_up(leader, absent).await;
                cluster.write(leader, SNAPSHOT_ENTRIES).await;
            }

            let is_reported = || cluster.failure(victim).is_some_and(|e| e.contains(method));
            cluster.until(method, is_reported).await;
            assert!(!cluster.replicas[victim].starts_again());
        });
    }
}

#[test]
fn a_disk_machine_with_repairable_corruption_is_closed_for_a_restart() {
    run(|_, host| async move {
        let (cluster, [leader, victim, _]) = Cluster::start(&host).await;
        let journal = &cluster.members[victim].journal;
        journal.lock().corruption_report = Some("damaged".into());
        cluster.write(leader, 1).await;
        assert!(cluster.failure(victim).is_some());
        assert!(cluster.replicas[victim].starts_again());
        assert!(journal.lock().is_closed);
    });
}

#[test]
fn a_corrupt_disk_machine_runs_until_a_command_fails() {
    run(|_, host| async move {
        let (mut cluster, [leader, victim, _]) = Cluster::start(&host).await;
        let journal = cluster.members[victim].journal.clone();
        journal.lock().corruption = Some("corrupt".into());
        cluster.write(leader, 1).await;
        assert_eq!(cluster.failure(victim), None);
        let corruption = cluster.replicas[victim].corruption();
        assert_eq!(corruption.as_deref(), Some("corrupt"));

        journal.lock().fails = "apply";
        cluster.write(leader, 1).await;
        expect_unusable(&mut cluster, victim).await;
    });
}

#[test]
fn an_interrupted_transfer_needs_no_second_snapshot_although_writes_continue() {
    run(|_, host| async move {
        let (mut cluster, [leader, absent, _]) = Cluster::start(&host).await;
        cluster.members[absent].kill();
        cluster.write(leader, 12 * SNAPSHOT_ENTRIES).await;
        cluster.restart(absent).await;
        let is_receiving = || cluster.has_file(absent, ".part");
        cluster.until("a snapshot", is_receiving).await;

        cluster.members[absent].kill();
        host.sleep(3 * ELECTION_TIMEOUT).await;
        cluster.write(leader, 2 * SNAPSHOT_ENTRIES).await;
        cluster.restart(absent).await;
        cluster.catch_up(leader, absent).await;
        assert_eq!(cluster.members[leader].journal.lock().copies, 1);
    });
}

#[test]
fn a_scrub_keeps_its_pace_tolerates_a_transient_error_and_finds_a_corrupt_snapshot() {
    const BYTES_PER_SECOND: u32 = 10_000;
    run(|_, host| async move {
        let (cluster, [leader, ..]) = Cluster::start(&host).await;
        cluster.write(leader, 3 * SNAPSHOT_ENTRIES).await;
        let member = &cluster.members[leader];
        let replica = &cluster.replicas[leader];
        let files = member.disk().inner.files();
        let snapshot = files.iter().rfind(|(path, _)| path.contains("snapshot-"));
        let (path, bytes) = snapshot.expect("there is a snapshot");
        let path = Path::new("/").join(path);
        let flip = || member.disk().inner.rot(&path, bytes / 2, 1).unwrap();

        let began = host.now();
        assert_eq!(replica.scrub(BYTES_PER_SECOND.into()).await, Ok(0));
        assert!(host.now().since(began) >= Duration::from_secs(*bytes) / BYTES_PER_SECOND);

        flip();
        let repair = async {
            host.sleep(SETTLE_TIME).await;
            flip();
        };
        let (_, scrubbed) = join(repair, replica.scrub(BYTES_PER_SECOND.into())).await;
        assert_eq!((scrubbed, replica.corruption()), (Ok(0), None));

        flip();
        replica.scrub(u64::MAX).await.ok();
        assert!(replica.corruption().is_some());
    });
}

#[test]
fn a_member_that_has_voted_with_an_older_directory_reports_lost_writes_and_keeps_running() {
    for restarts in [false, true] {
        run(move |_, host| async move {
            let (mut cluster, [witness, victim, other]) = Cluster::start(&host).await;
            let image = cluster.members[victim].disk().inner.clone();
            cluster.members[other].kill();
            cluster.restart(victim).await;
            let is_announced = || cluster.replicas[victim].peers_with_epoch() == 1;
            cluster.until("an announced epoch", is_announced).await;

            cluster.members[witness].kill();
            cluster.members[victim].disk().inner = image;
            cluster.restart(victim).await;
            cluster.restart(other).await;
            let has_leader = || cluster.leads(victim) || cluster.leads(other);
            cluster.until("an election", has_leader).await;
            host.sleep(ELECTION_TIMEOUT).await;

            // After its next epoch, a node remembers across restarts who has not checked its history.
            if restarts {
                host.sleep(Duration::from_secs(12)).await;
                cluster.members[victim].kill();
            }
            cluster.restart(witness).await;
            if restarts {
                cluster.restart(victim).await;
            }
            let is_reported = || cluster.replicas[victim].lost_writes().borrow().is_some();
            cluster.until("a report of lost writes", is_reported).await;

            // The evidence is used up, so it must not fence the node later.
            host.sleep(3 * ELECTION_TIMEOUT).await;
            assert_eq!(cluster.failure(victim), None);
            cluster.restart(victim).await;
            host.sleep(ELECTION_TIMEOUT).await;
            assert_eq!(cluster.failure(victim), None);
        });
    }
}
