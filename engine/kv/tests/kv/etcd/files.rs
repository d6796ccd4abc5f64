//! A store with files against one in memory: whenever files are written, merged and opened again, both answer alike.

use super::{apply, apply_etcd, everything, play, snapshot};
use holdfast_etcd::messages::*;
use holdfast_host::{Disk, OpenMode, tokio_host, write_all_at};
use holdfast_kv_core::{
    KeyRange, Kv, KvCommand, RangeLimits, budget::Budget, etcd::command::Action,
};
use holdfast_replica::{ReadError, SnapshotSource, StateFiles, StateMachine};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::{
    io,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

fn on_a_disk(test: impl FnOnce(&mut dyn Disk) + Send + 'static) {
    let root = tempfile::tempdir().expect("a folder");
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().expect("a runtime");
    let host = tokio_host::scratch_host(root.path().into(), runtime.handle().clone());
    runtime.block_on(host.blocking(test));
}

struct Source<'a>(&'a [u8], &'a mut dyn Disk);

impl io::Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl SnapshotSource for Source<'_> {
    fn disk(&mut self) -> &mut dyn Disk {
        self.1
    }
}

/// A store with files, and what its replica would hold beside it.
struct Large {
    live: Kv,
    directory: PathBuf,
    memory_bytes: u64,
    index: u64,
    /// The last snapshot: its entry, its state and its bytes.
    durable: (u64, Kv, Vec<u8>),
}

impl Large {
    fn new(disk: &mut dyn Disk, directory: &str, memory_bytes: u64) -> Large {
        disk.create_dir(Path::new(directory)).expect("a folder");
        let live = Kv::new().with_memory(memory_bytes);
        Large {
            durable: (0, live.clone(), snapshot(&live)),
            live,
            directory: directory.into(),
            memory_bytes,
            index: 0,
        }
    }

    fn take_snapshot(&mut self, disk: &mut dyn Disk) {
        self.index += 1;
        self.live.seal(self.index);
        let bytes = if self.live.has_files() {
            self.live
                .write_files(disk, &self.directory)
                .expect("written")
        } else {
            snapshot(&self.live)
        };
        self.durable = (self.index, self.live.clone(), bytes);
    }

    fn merge_step(&mut self, disk: &mut dyn Disk) -> bool {
        let (index, store, _) = &mut self.durable;
        let step = store.tidy(disk, &self.directory, *index, &AtomicBool::new(false));
        step.expect("a step")
    }

    fn open(&self, disk: &mut dyn Disk) -> Result<Kv, ReadError> {
        let template = Kv::new().with_memory(self.memory_bytes);
        let (index, _, bytes) = &self.durable;
        template.read_with_files(&mut Source(bytes, disk), &self.directory, *index)
    }

    /// Goes on from its last snapshot.
    fn restart(&mut self, disk: &mut dyn Disk) {
        self.live = self.open(disk).expect("it opens");
        self.live.clear_up(disk, &self.directory).expect("cleared");
        self.durable.1 = self.live.clone();
    }

    /// Goes on from all of its state, as if another member had sent it.
    fn receive(&mut self, disk: &mut dyn Disk) {
        self.index += 1;
        let sent = snapshot(&self.live);
        let read =
            (self.live).read_with_files(&mut Source(&sent, disk), &self.directory, self.index);
        self.live = read.expect("it is read");
        self.take_snapshot(disk);
    }

    fn settle(&mut self, disk: &mut dyn Disk) {
        self.take_snapshot(disk);
        while self.merge_step(disk) {}
        self.live.refresh();
    }
}

/// The number of keys that a budget counts for a read of all.
fn cost(store: &Kv) -> Option<u64> {
    let all = RangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        ..RangeRequest::default()
    };
    (0..).find(|keys| {
        store
            .execute_range(&all, &mut Budget::within(*keys, u64::MAX))
            .is_ok()
    })
}

fn assert_alike(plain: &Kv, large: &Kv, rng: &mut ChaCha8Rng) {
    assert!(snapshot(plain) == snapshot(large));
    assert_eq!((plain.size(), cost(plain)), (large.size(), cost(large)));
    let readable = plain.revision() - plain.swept_revision() + 2;
    let revision = plain.swept_revision() - 1 + rng.next_u64() % readable;
    let key = bytes::Bytes::from(vec![b'a' + (rng.next_u32() % 14) as u8]);
    let [plain, large] = [plain, large].map(|store| {
        let keys = KeyRange::from(key.clone());
        let mut visited = Vec::new();
        let next = store.visit_events(&keys, revision, 5, |at, key, value| {
            visited.push((at, key.clone(), value.cloned()));
        });
        (
            (
                everything(store, revision as i64),
                store.hash_up_to(revision as i64),
            ),
            (store.get_at(&key, revision), store.before(&key, revision)),
            store.range(&keys, Some(revision), RangeLimits::NONE),
            (store.events(&keys, revision, 5), visited, next),
            store.revision_freeing(revision % 9, 0, 20),
        )
    });
    assert_eq!(plain, large);
}

#[test]
fn file_backed_store_matches_in_memory_store() {
    on_a_disk(|disk| {
        let mut merges = 0;
        for seed in 0..24 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut large = Large::new(disk, &seed.to_string(), 1_000 << (seed % 5));
            let mut plain = Kv::new();
            let mut saved = Kv::new();
            let mut pinned = Vec::new();
            for _ in 0..400 {
                let mut below = |bound: u32| (rng.next_u32() % bound) as u8;
                // Half of the seeds compact seldom, and so keep many versions of a key.
                let may_compact = seed % 2 == 0 || below(30) == 0;
                let kind = below(7 + u32::from(may_compact));
                let command = (kind, below(12), i64::from(below(3)));
                assert_eq!(play(&mut plain, command), play(&mut large.live, command));
                let index = large.index;
                match below(24) {
                    0..4 => large.take_snapshot(disk),
                    4..9 => merges += u64::from(large.merge_step(disk)),
                    9..12 => large.live.refresh(),
                    12..16 => {
                        plain.sweep(9);
                        large.live.sweep(9);
                    }
                    16 => large.live.seal(large.index + 1),
                    17 if below(4) == 0 => large.receive(disk),
                    18 if below(2) == 0 => {
                        large.restart(disk);
                        plain = saved.clone();
                    }
                    19 => pinned.push((plain.clone(), large.live.clone())),
                    _ => {}
                }
                if large.index > index {
                    saved = plain.clone();
                }
                assert_alike(&plain, &large.live, &mut rng);
            }
            for (plain, large) in pinned {
                assert_alike(&plain, &large, &mut rng);
            }
        }
        assert!(merges > 200, "{merges}");
    });
}

fn fill(large: &mut Large, disk: &mut dyn Disk, keys: impl Iterator<Item = u32>) {
    for key in keys {
        let put = PutRequest {
            key: format!("{key:06}").into(),
            value: vec![key as u8; 1_000].into(),
            ..PutRequest::default()
        };
        apply_etcd(&mut large.live, Action::Put, &put).expect("put");
        if large.live.wants_snapshot() {
            large.settle(disk);
        }
    }
}

#[test]
fn file_count_is_bounded_and_compaction_reclaims_disk_space() {
    on_a_disk(|disk| {
        let mut large = Large::new(disk, "store", 400_000);
        fill(
            &mut large,
            disk,
            (0..12_000).map(|number| number * 7 % 3_000),
        );
        let (files, bytes) = large.live.file_sizes();
        assert!(
            (150..170).contains(&files) && bytes > 12_000_000,
            "{files} {bytes}"
        );
        let revision = large.live.revision();
        apply(&mut large.live, &KvCommand::Compact { revision }.encode());
        large.live.sweep(usize::MAX);
        assert!(large.live.wants_snapshot());
        large.settle(disk);
        let (files, bytes) = large.live.file_sizes();
        assert!(files < 45 && bytes < 3_500_000, "{files} {bytes}");
        assert_eq!(
            disk.list(&large.directory).expect("listed").len() as u64,
            files
        );
        let opened = large.open(disk).expect("it opens");
        assert_eq!(opened.digest(), large.live.digest());
        opened.verify().expect("all files are whole");
    });
}

#[test]
fn missing_or_corrupt_file_fails_with_an_error_that_identifies_it() {
    on_a_disk(|disk| {
        let mut large = Large::new(disk, "store", 100_000);
        fill(&mut large, disk, 0..200);
        let names = disk.list(&large.directory).expect("listed");
        let first =
            |name: &&String| name.ends_with(".history") && name.split('-').nth(2) == Some("0");
        let path = large
            .directory
            .join(names.iter().find(first).expect("the oldest history"));
        let file = disk.open(&path, OpenMode::Write).expect("it is there");
        write_all_at(disk, file, 2_000, b"rot").expect("written");
        let store = large.open(disk).expect("its root is whole");
        let message = holdfast_host::contained(|| store.get(b"000000")).expect_err("it stops");
        assert!(
            message.contains(&format!("{} is corrupt", path.display())),
            "{message}"
        );
        assert!(store.verify().is_err() && large.live.verify().is_err());
        disk.remove(&path).expect("removed");
        let message = large.open(disk).expect_err("it is refused").to_string();
        assert!(
            message.contains("is missing the .history file after revision 0"),
            "{message}"
        );
    });
}

#[test]
fn limited_sorted_range_is_a_prefix_of_the_unlimited_result() {
    on_a_disk(|disk| {
        let mut large = Large::new(disk, "store", 100_000);
        fill(&mut large, disk, (0..700).map(|number| number * 13 % 500));
        for sort_target in [
            SortTarget::KEY,
            SortTarget::VERSION,
            SortTarget::MOD,
            SortTarget::VALUE,
        ] {
            for sort_order in [SortOrder::ASCEND, SortOrder::DESCEND] {
                let [all, some] = [0, 7].map(|limit| {
                    let request = RangeRequest {
                        key: "0".into(),
                        range_end: "1".into(),
                        limit,
                        sort_target,
                        sort_order,
                        ..RangeRequest::default()
                    };
                    let response = large.live.execute_range(&request, &mut Budget::unlimited());
                    response.expect("an answer")
                });
                assert_eq!(
                    (&some.kvs[..], some.count, some.more),
                    (&all.kvs[..7], 500, true)
                );
            }
        }
    });
}
