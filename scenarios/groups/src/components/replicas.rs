//! Features of running replicas that few runs of a whole cluster reach.

use super::{
    directory, ensure,
    journal::Journal,
    member::{ELECTION_TIMEOUT, SNAPSHOT_ENTRIES, address, cannot_start},
    test_cluster::{SETTLE_TIME, TestCluster, start_group},
};
use crate::drills::{DrillContext, expect, violation};
use bytes::Bytes;
use futures_util::future::try_join_all;
use holdfast_harness::expect::Checked;
use holdfast_host::write_durably;

use holdfast_replica::{Fetched, GroupCommand, MAX_GOSSIP_BYTES, Mark};
use holdfast_sim::draw::SeededRng;
use std::{path::Path, time::Duration};

/// Messages reach exactly their recipients, in order, and also a member that has restarted at another address.
pub(super) async fn gossip(drills: &DrillContext<'_>) -> Checked {
    let (mut bench, [leader, moving, other]) = TestCluster::start(drills).await?;
    let host = drills.host;
    let id = moving as u64 + 1;
    let sender = bench.replicas[leader].gossip();
    let mut listeners = [moving, other].map(|index| bench.replicas[index].gossip().listen());
    let mut messages = Vec::from_iter((0..100).map(|number| Bytes::from(vec![number])));
    messages.push(vec![0; MAX_GOSSIP_BYTES].into());
    messages
        .iter()
        .for_each(|message| sender.broadcast(message));
    sender.broadcast(&vec![0; MAX_GOSSIP_BYTES + 1].into());
    host.sleep(SETTLE_TIME).await;
    messages.push("private".into());
    sender.send_to(id, &messages[101]);
    host.sleep(SETTLE_TIME).await;
    for (listener, expected) in listeners.iter_mut().zip([&messages[..], &messages[..101]]) {
        let received = Vec::from_iter(std::iter::from_fn(|| listener.try_recv().ok()));
        ensure!(
            received == expected,
            "{} gossip messages were sent, and {} received",
            expected.len(),
            received.len()
        );
    }

    bench.members[moving].kill();
    let checker = drills.world.number("judge").expect("it is running");
    let attempts = || drills.world.tasks_started(checker, "replica-gossip");
    let before = attempts();
    for _ in 0..30 {
        host.sleep(SETTLE_TIME).await;
        sender.broadcast(&messages[0]);
    }
    expect(
        "the connection attempts in 1.5 s after a member's crash",
        1,
        attempts() - before,
    )?;

    bench
        .restart(moving, address(7))
        .await
        .map_err(cannot_start)?;
    let command = GroupCommand::Add {
        node: id,
        address: address(7).to_string(),
    };
    expect(
        "a change of address",
        Ok(Ok(())),
        bench.replicas[leader].change_group(command).await,
    )?;
    let listener = bench.replicas[moving].gossip().listen();
    let is_received = || {
        sender.broadcast(&messages[0]);
        !listener.is_empty()
    };
    bench.until("gossip at the new address", is_received).await
}

/// A fetched file equals its source, whichever disk operation fails on either side.
pub(super) async fn fetch_files(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let (bench, [receiver, owner, _]) = TestCluster::start(drills).await?;
    let groups = bench
        .replicas
        .iter()
        .zip(1..)
        .map(|(replica, id)| start_group(replica, id, Journal::default()));
    let groups = try_join_all(groups).await.map_err(cannot_start)?;
    let has_leader = || {
        groups
            .iter()
            .any(|group| group.disk().standing().borrow().leads)
    };
    bench.until("a second group", has_leader).await?;
    drills.host.sleep(2 * ELECTION_TIMEOUT).await;

    let store = |index: usize, bytes: &[u8]| {
        let stored = write_durably(
            &mut bench.members[index].disk().inner,
            Path::new("/"),
            "file",
            bytes,
        );
        stored.expect("the disk is healthy");
    };
    let large = (256 << 10) + rng.range(1, 1_000);
    let failures =
        [receiver, owner].map(|index| (0..4).map(move |after| (100, index, Some(after))));
    for (bytes, index, fails_after) in failures.into_iter().flatten().chain([(large, owner, None)])
    {
        let source = Vec::from_iter((0..bytes).map(|at| (at % 251) as u8));
        store(owner, &source);
        store(receiver, &vec![1; bytes as usize + 1]);
        let open_files = bench.members[index].disk().inner.open_count();
        bench.members[index].disk().fails_after = fails_after;
        let fetched = bench.replicas[receiver]
            .fetch_file("files", "file", Path::new("/file"))
            .await;
        bench.members[index].disk().fails_after = None;

        let contents = bench.members[receiver]
            .disk()
            .inner
            .contents(Path::new("/file"));
        let is_equal = contents.is_ok_and(|contents| contents == source);
        let expected = if is_equal || fails_after.is_none() {
            Fetched::There
        } else {
            Fetched::Unknown
        };
        let found = (
            fetched,
            is_equal,
            bench.members[index].disk().inner.open_count(),
        );
        expect(
            "a fetch, its file, and the open files",
            (expected, expected == Fetched::There, open_files),
            found,
        )?;
    }
    Ok(())
}

/// Only a majority with the same build can stop a member whose state differs.
pub(super) async fn compare_states(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let (mut bench, [leader, ..]) = TestCluster::start(drills).await?;
    let odd = rng.range(0, 3) as usize;
    let rounds = [
        ([0, 1, 2], 0, true),
        ([0, 0, 0], 0, false),
        ([1, 0, 0], 1, false),
        ([1, 0, 0], 0, false),
    ];
    for (divergences, build, is_split) in rounds {
        expect(
            "a failure before a majority differs",
            None,
            (0..3).find_map(|index| bench.failure(index)),
        )?;
        for (offset, divergence) in divergences.into_iter().enumerate() {
            bench.members[(odd + offset) % 3].journal.lock().divergence = divergence;
        }
        bench.replicas[odd].set_build(build);
        bench.write(leader, 1).await?;
        expect(
            "a comparison",
            Ok(()),
            bench.replicas[(odd + 1) % 3].compare().await,
        )?;
        drills.host.sleep(ELECTION_TIMEOUT).await;
        let agree = || {
            bench
                .replicas
                .iter()
                .all(|replica| replica.split_at().is_some() == is_split)
        };
        bench
            .until(&format!("a split to be {is_split} on all members"), agree)
            .await?;
    }

    let stopped = Vec::from_iter((0..3).filter(|index| bench.failure(*index).is_some()));
    expect(
        "the members that a majority has stopped",
        vec![odd],
        stopped,
    )?;
    expect_unusable(&mut bench, odd).await?;

    // One of two members is no majority.
    let rest = [(odd + 1) % 3, (odd + 2) % 3];
    let replica = &bench.replicas[rest[0]];
    let remove = || async {
        replica
            .change_group(GroupCommand::Remove {
                node: odd as u64 + 1,
            })
            .await
            .ok();
        let members = replica.status().await.map(|status| status.members.len());
        (members == Ok(2))
            .then_some(())
            .ok_or(format!("{members:?} members"))
    };
    drills
        .within(20 * ELECTION_TIMEOUT, "a removal", remove)
        .await?;
    bench.members[rest[0]].journal.lock().divergence = 1;
    expect("a comparison", Ok(()), replica.compare().await)?;
    let is_split = || {
        rest.iter()
            .all(|index| bench.replicas[*index].split_at().is_some())
    };
    bench.until("a split of two members", is_split).await
}

async fn expect_unusable(bench: &mut TestCluster<'_>, index: usize) -> Checked {
    let mark = Mark::find(&mut bench.members[index].disk().inner, directory());
    let mark = mark.ok().flatten().map(|(mark, _)| mark);
    let found = (
        mark,
        bench.replicas[index].starts_again(),
        bench.members[index].journal.lock().is_closed,
    );
    expect(
        "the mark, the restart request and the closing of unusable data",
        (Some(Mark::Unusable), true, true),
        found,
    )?;
    let started = bench.restart_in_place(index).await;
    ensure!(started.is_err(), "a replica starts with unusable data");
    Ok(())
}

/// A follower catches up from a snapshot, and each failure of a disk state machine on the way stops its replica.
pub(super) async fn fail_machines(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let mut faults = [
        "persist",
        "copy_to",
        "release",
        "replace",
        "damage",
        "corruption",
        "none",
    ];
    rng.shuffle(&mut faults);
    for fault in &faults[..4] {
        let (mut bench, [leader, absent, other]) = TestCluster::start(drills).await?;
        let victim = match *fault {
            "copy_to" | "release" => leader,
            "replace" => absent,
            _ => other,
        };
        bench.members[absent].kill();
        bench.write(leader, 2 * SNAPSHOT_ENTRIES).await?;

        bench.restart_in_place(absent).await?;
        bench.members[victim].journal.lock().fails = fault;
        if victim == other {
            catch_up(&bench, leader, absent).await?;
            bench.write(leader, SNAPSHOT_ENTRIES).await?;
        }

        match *fault {
            "none" => scrub(&bench, leader, rng).await?,
            "damage" => {
                bench.members[victim].journal.lock().corruption_report = Some("damaged".into());
                bench.write(leader, 1).await?;
                let is_closed = bench.members[victim].journal.lock().is_closed;
                let found = (
                    bench.failure(victim).is_some(),
                    bench.replicas[victim].starts_again(),
                    is_closed,
                );
                expect(
                    "whether corruption stops, restarts and closes a replica",
                    (true, true, true),
                    found,
                )?;
            }
            "corruption" => {
                bench.members[victim].journal.lock().corruption = Some("corrupt".into());
                bench.write(leader, 1).await?;
                let found = (bench.failure(victim), bench.replicas[victim].corruption());
                expect(
                    "a failure and the reported corruption",
                    (None, Some("corrupt".into())),
                    found,
                )?;
                bench.members[victim].journal.lock().fails = "apply";
                bench.write(leader, 1).await?;
                expect_unusable(&mut bench, victim).await?;
            }
            _ => {
                let is_reported = || {
                    bench
                        .failure(victim)
                        .is_some_and(|error| error.contains(fault))
                };
                bench
                    .until(&format!("the failure of {fault}"), is_reported)
                    .await?;
                ensure!(
                    !bench.replicas[victim].starts_again(),
                    "a replica restarts after an I/O error"
                );
            }
        }
    }
    Ok(())
}

/// A follower that is down for a while during a snapshot transfer needs no second snapshot, although writes continue.
pub(super) async fn interrupt_transfer(drills: &DrillContext<'_>) -> Checked {
    let (mut bench, [leader, absent, _]) = TestCluster::start(drills).await?;
    bench.members[absent].kill();
    bench.write(leader, 12 * SNAPSHOT_ENTRIES).await?;
    bench.restart_in_place(absent).await?;

    let is_receiving = || {
        let files = bench.members[absent].disk().inner.files();
        files.iter().any(|(path, _)| path.ends_with(".part"))
    };
    // The transfer takes less time than `TestCluster::until` waits between attempts.
    let deadline = drills.world.now() + 20 * ELECTION_TIMEOUT;
    while !is_receiving() {
        ensure!(drills.world.now() < deadline, "no snapshot is sent");
        drills.host.sleep(Duration::from_millis(1)).await;
    }
    bench.members[absent].kill();
    drills.host.sleep(3 * ELECTION_TIMEOUT).await;
    bench.write(leader, 2 * SNAPSHOT_ENTRIES).await?;

    bench.restart_in_place(absent).await?;
    catch_up(&bench, leader, absent).await?;
    let copies = bench.members[leader].journal.lock().copies;
    expect("the snapshots made for an interrupted transfer", 1, copies)
}

async fn catch_up(bench: &TestCluster<'_>, leader: usize, follower: usize) -> Checked {
    let commands = |index: usize| bench.members[index].journal.lock().commands.clone();
    bench
        .until("a follower to catch up", || {
            commands(follower) == commands(leader)
        })
        .await?;
    let has_no_copy = || {
        let files = bench.members[leader].disk().inner.files();
        files.iter().all(|(path, _)| !path.ends_with(".copy"))
    };
    bench
        .until("the leader to remove its copy", has_no_copy)
        .await
}

/// A scrub keeps its pace, tolerates a transient error, and finds a corrupt snapshot.
async fn scrub(bench: &TestCluster<'_>, index: usize, rng: &mut SeededRng) -> Checked {
    const BYTES_PER_SECOND: u64 = 10_000;
    let member = &bench.members[index];
    let replica = &bench.replicas[index];
    let files = member.disk().inner.files();
    let snapshot = files.iter().rfind(|(path, _)| path.contains("snapshot-"));
    let (path, bytes) = snapshot.ok_or_else(|| violation("there is no snapshot".into()))?;
    let path = Path::new("/").join(path);
    let flip = || {
        member
            .disk()
            .inner
            .rot(&path, bytes / 2, 1)
            .expect("the byte exists")
    };

    let host = bench.drills.host;
    let began = bench.drills.host.now();
    let is_transient = rng.chance(0.5);
    let repair = async {
        if is_transient {
            flip();
            host.sleep(SETTLE_TIME).await;
            flip();
        }
    };
    let (_, scrubbed) = futures_util::future::join(repair, replica.scrub(BYTES_PER_SECOND)).await;
    expect(
        "the scrub of intact files",
        (Ok(0), None),
        (scrubbed, replica.corruption()),
    )?;
    let elapsed = host.now().since(began);
    ensure!(
        elapsed >= Duration::from_secs(*bytes) / BYTES_PER_SECOND as u32,
        "a scrub took only {elapsed:?}"
    );

    flip();
    replica.scrub(u64::MAX).await.ok();
    ensure!(
        replica.corruption().is_some(),
        "a scrub has missed a corrupt snapshot"
    );
    Ok(())
}

/// A member that has voted with an older copy of its directory reports lost writes once it meets the evidence.
pub(super) async fn detect_rollback_late(
    drills: &DrillContext<'_>,
    rng: &mut SeededRng,
) -> Checked {
    let (mut bench, [witness, victim, other]) = TestCluster::start(drills).await?;
    let image = bench.members[victim].disk().inner.clone();
    bench.members[other].kill();
    bench.restart_in_place(victim).await?;
    let is_announced = || bench.replicas[victim].peers_with_epoch() == 1;
    bench.until("an announced epoch", is_announced).await?;

    bench.members[witness].kill();
    bench.members[victim].disk().inner = image;
    bench.restart_in_place(victim).await?;
    bench.restart_in_place(other).await?;
    bench
        .until("an election", || bench.leads(victim) || bench.leads(other))
        .await?;
    drills.host.sleep(ELECTION_TIMEOUT).await;

    // After its next epoch, a node remembers across restarts who has not checked its history.
    let restarts = rng.chance(0.5);
    if restarts {
        drills.host.sleep(Duration::from_secs(12)).await;
        bench.members[victim].kill();
    }
    bench.restart_in_place(witness).await?;
    if restarts {
        bench.restart_in_place(victim).await?;
    }
    let is_reported = || bench.replicas[victim].lost_writes().borrow().is_some();
    bench.until("a report of lost writes", is_reported).await?;

    // The evidence is used up, so it must not fence the node later.
    drills.host.sleep(3 * ELECTION_TIMEOUT).await;
    expect(
        "a failure after a late rollback",
        None,
        bench.failure(victim),
    )?;
    bench.restart_in_place(victim).await?;
    drills.host.sleep(ELECTION_TIMEOUT).await;
    expect(
        "a failure after the next restart",
        None,
        bench.failure(victim),
    )
}
