//! A store that receives snapshots in chunks that are reordered, repeated, corrupt or interrupted by a crash.

use super::{
    CLUSTER, directory, ensure,
    fixture::{StoreFixture, open, options, state_at},
};
use crate::drills::{expect, violation};
use bytes::Bytes;
use crc32c::crc32c;
use holdfast_harness::expect::Checked;
use holdfast_host::write_durably;
use holdfast_replica::{KnownParts, SharedFiles, SnapshotFile, StoreCommand, StoreDone};
use holdfast_sim::{disk::SECTOR, draw::SeededRng};
use std::{
    collections::BTreeSet,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The documented limits: the number of buffered chunks, and the chunks between fsyncs.
const MAX_AHEAD: usize = 64;
const CHUNKS_PER_SYNC: u64 = 32;
const INDEX: u64 = 12;
/// The part of the disk state machine's file that the receiver may have in the file `/shared`.
const SHARED: Range<u64> = 200..900;

#[derive(Debug)]
pub(super) struct Shared;

impl SharedFiles for Shared {
    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(Path::new("/").join(name))
    }

    fn parts_of(&self, begin: &[u8]) -> KnownParts {
        match begin.first_chunk::<200>() {
            None => KnownParts::Wanted(200),
            Some([0, 1, ..]) => KnownParts::Found(vec![(SHARED, "/shared".into())]),
            Some(_) => KnownParts::Found(Vec::new()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Case {
    /// Every disk operation fails once.
    DiskErrors,
    Reordered,
    Crash,
    CorruptByte,
    OtherCluster,
    OtherTerm,
    SharedFile,
    CorruptSharedFile,
    ShortSharedFile,
}

/// The sender of one snapshot, with a model of the receiver's progress.
struct Transfer {
    case: Case,
    file: SnapshotFile,
    bytes: Vec<u8>,
    digest: u64,
    machine: Vec<u8>,
    chunk_bytes: u64,
    /// The bytes that the receiver must take from its own file.
    local: Range<u64>,
    received: u64,
    buffered: BTreeSet<u64>,
}

impl Transfer {
    /// Encodes a snapshot in the documented format.
    fn new(case: Case, index: u64, machine_bytes: u64, rng: &mut SeededRng) -> Transfer {
        let state = state_at(index, rng.range(50, 200));
        let machine = Vec::from_iter((0..machine_bytes).map(|at| (at % 251) as u8));
        let mut meta = state.meta();
        meta.term += 1;
        let encoded = postcard::to_stdvec(&meta).expect("it encodes");
        let mut bytes = b"HFSNAP\0\x02".to_vec();
        bytes.extend((CLUSTER + u64::from(case == Case::OtherCluster)).to_le_bytes());
        bytes.extend((encoded.len() as u32).to_le_bytes());
        bytes.extend(encoded);
        bytes.extend(index.min(machine_bytes).to_le_bytes());
        bytes.extend(machine_bytes.to_le_bytes());
        let start = bytes.len() as u64;
        bytes.extend(&machine);
        state
            .write(&mut bytes, None)
            .expect("it is written to memory");
        let checksum = crc32c(&bytes);
        if case == Case::CorruptByte {
            let at = rng.magnitude(1, bytes.len() as u64) - 1;
            bytes[at as usize] ^= 1 << rng.range(0, 8);
        }
        bytes.extend(checksum.to_le_bytes());
        meta.term += u64::from(case == Case::OtherTerm);

        let shares = matches!(
            case,
            Case::DiskErrors | Case::SharedFile | Case::CorruptSharedFile
        );
        Transfer {
            case,
            file: SnapshotFile {
                meta,
                bytes: bytes.len() as u64,
                checksum,
                is_whole: true,
            },
            bytes,
            digest: state.digest(),
            chunk_bytes: match case {
                Case::Reordered => rng.range(8, 24),
                Case::DiskErrors => rng.range(300, 600),
                _ => rng.magnitude(20, 600),
            },
            local: if shares && machine_bytes > 0 {
                start + SHARED.start..start + SHARED.end
            } else {
                0..0
            },
            machine,
            received: 0,
            buffered: BTreeSet::new(),
        }
    }

    /// Sends a chunk. Returns the acknowledged bytes, whether the transfer was resumed, and the digest of a complete state.
    fn send(
        &self,
        fixture: &mut StoreFixture,
        range: Range<u64>,
    ) -> Checked<(u64, bool, Option<u64>)> {
        let known = (range.start < self.file.bytes)
            .then(|| &self.bytes[range.start as usize..range.end as usize]);
        let command = StoreCommand::ReceiveChunk {
            from: 2,
            file: self.file.clone(),
            offset: range.start,
            bytes: Bytes::copy_from_slice(known.unwrap_or(b"past the end")),
        };
        let done = if self.case == Case::DiskErrors {
            fixture.execute("receiving a chunk", &command)?
        } else {
            let written = fixture.store.write(&mut fixture.disk, command);
            let done = written.and_then(|()| fixture.store.sync(&mut fixture.disk));
            done.map_err(|error| violation(format!("{:?}: {error}", self.case)))?
                .pop()
        };
        match done {
            Some(StoreDone::Received {
                received,
                resumed,
                complete,
                ..
            }) => Ok((received, resumed, complete.map(|state| state.digest()))),
            done => Err(violation(format!("a chunk resulted in {done:?}"))),
        }
    }

    /// Sends random chunks around the first missing one until `goal` bytes have arrived. Returns the last digest.
    fn send_until(
        &mut self,
        goal: u64,
        fixture: &mut StoreFixture,
        rng: &mut SeededRng,
    ) -> Checked<Option<u64>> {
        let total = self.file.bytes;
        let size = self.chunk_bytes;
        let window = if self.case == Case::Reordered { 90 } else { 4 };
        while self.received < goal {
            let offset = (self.received / size + rng.range(0, window)).saturating_sub(1) * size;
            let has_room = offset <= self.received || self.buffered.len() < MAX_AHEAD;
            if has_room && offset < total && offset + size > self.received {
                self.buffered.insert(offset);
                while self.buffered.contains(&(self.received / size * size))
                    && self.received < total
                {
                    self.received = total.min((self.received / size + 1) * size);
                }
                self.buffered.retain(|offset| *offset > self.received);
            }
            if self.local.contains(&self.received) {
                self.received = self.local.end;
            }

            let (received, _, digest) = self.send(fixture, offset..total.min(offset + size))?;
            if self.received == total {
                expect(
                    "the acknowledged bytes of a whole snapshot",
                    digest.map_or(0, |_| total),
                    received,
                )?;
                return Ok(digest);
            }
            expect(
                &format!("{:?}: the acknowledged bytes", self.case),
                self.received,
                received,
            )?;
        }
        Ok(None)
    }

    /// Crashes the receiver, which must resume at its last fsync, less the sector that later writes may have corrupt.
    fn resume(&mut self, fixture: &mut StoreFixture, rng: &mut SeededRng) -> Checked {
        let stride = options().snapshot_chunk_bytes as u64 * CHUNKS_PER_SYNC;
        let synced = self.received / stride * stride;
        fixture.disk.branch(rng.bits() as u32);
        if synced > 0 {
            fixture.disk.power_cut();
        }
        restart(fixture)?;

        let (received, resumed, _) = self.send(fixture, 0..0)?;
        let expected = (synced + 1).saturating_sub(SECTOR as u64)..=synced;
        ensure!(
            expected.contains(&received) && resumed == (received > 0),
            "expected a transfer to resume in {expected:?}, got {received} (resumed: {resumed})"
        );
        self.received = received;
        self.buffered.clear();
        Ok(())
    }
}

fn restart(fixture: &mut StoreFixture) -> Checked {
    fixture.disk.kill();
    let opened =
        open(&mut fixture.disk).map_err(|error| violation(format!("cannot restart: {error}")));
    fixture.store = opened?.0.sharing(Some(Arc::new(Shared)));
    Ok(())
}

/// Runs all cases on copies of `base`. Returns a store that has received a disk state machine's file.
pub(super) fn run(base: &StoreFixture, rng: &mut SeededRng) -> Checked<StoreFixture> {
    use Case::*;
    for case in [
        Reordered,
        Crash,
        Crash,
        CorruptByte,
        OtherCluster,
        OtherTerm,
    ] {
        receive(base, case, 0, rng)?;
        receive(base, case, rng.range(900, 4_000), rng)?;
    }
    for case in [Crash, Crash, SharedFile, CorruptSharedFile, ShortSharedFile] {
        receive(base, case, rng.range(900, 4_000), rng)?;
    }
    receive(base, DiskErrors, 0, rng)?;
    receive(base, DiskErrors, rng.range(900, 2_500), rng)
}

fn receive(
    base: &StoreFixture,
    case: Case,
    machine_bytes: u64,
    rng: &mut SeededRng,
) -> Checked<StoreFixture> {
    let mut fixture = base.clone();
    restart(&mut fixture)?;
    abandon_transfer(&mut fixture, case, rng)?;
    let mut transfer = Transfer::new(case, INDEX, machine_bytes, rng);
    let total = transfer.file.bytes;

    if case == Case::ShortSharedFile || !transfer.local.is_empty() {
        let mut shared = transfer.machine[SHARED.start as usize..SHARED.end as usize].to_vec();
        shared.truncate(shared.len() - usize::from(case == Case::ShortSharedFile));
        shared
            .iter_mut()
            .for_each(|byte| *byte ^= u8::from(case == Case::CorruptSharedFile));
        write_durably(&mut fixture.disk, Path::new("/"), "shared", &shared)
            .expect("the disk is healthy");
    }
    if matches!(case, Case::Crash | Case::DiskErrors) {
        transfer.send_until(
            rng.range(1, total - 3 * transfer.chunk_bytes.min(total / 4)),
            &mut fixture,
            rng,
        )?;
        // The shared file would move the offset at which the transfer resumes.
        if transfer.received < total && (transfer.local.is_empty() || transfer.received >= 2_048) {
            transfer.resume(&mut fixture, rng)?;
        }
    }
    let mut digest = match transfer.received {
        received if received == total => Some(transfer.digest),
        _ => transfer.send_until(total, &mut fixture, rng)?,
    };
    if case == Case::CorruptSharedFile && digest.is_none() {
        (transfer.received, transfer.local) = (0, 0..0);
        transfer.buffered.clear();
        digest = transfer.send_until(total, &mut fixture, rng)?;
    }

    let is_valid = !matches!(
        case,
        Case::CorruptByte | Case::OtherCluster | Case::OtherTerm
    );
    expect(
        &format!("{case:?}: the received state"),
        is_valid.then_some(transfer.digest),
        digest,
    )?;
    let mut left = fixture.disk.open_files();
    left.retain(|path| !path.contains("log/") && !path.contains("hard-state"));
    left.extend(
        fixture
            .files(".part")
            .into_iter()
            .chain(fixture.disk.unsynced(directory())),
    );
    ensure!(
        left.is_empty(),
        "{case:?}: a transfer has left {left:?} open, unsynced or unused"
    );
    if is_valid && machine_bytes > 0 {
        let name = format!("machine-{INDEX:016x}-{:016x}", transfer.file.meta.term);
        let contents = fixture.disk.contents(&directory().join(name));
        ensure!(
            contents.is_ok_and(|found| found == transfer.machine),
            "{case:?}: the received file differs"
        );
    }
    fixture.commit = INDEX;
    Ok(fixture)
}

/// Sends the beginning of an older snapshot. A compaction or the next transfer must remove it, also after a restart.
fn abandon_transfer(fixture: &mut StoreFixture, case: Case, rng: &mut SeededRng) -> Checked {
    let older = Transfer::new(case, INDEX - 1, 1_000, rng);
    older.send(fixture, 0..100)?;
    if rng.chance(0.4) {
        restart(fixture)?;
    }
    if case == Case::DiskErrors || rng.chance(0.3) {
        let snapshots_before = INDEX - rng.range(0, 2);
        fixture.execute(
            "a compaction",
            &StoreCommand::Compact {
                before: 1,
                snapshots_before,
            },
        )?;
        let is_removed = fixture.files(".part").is_empty();
        expect(
            "whether a compaction has removed a partial snapshot",
            snapshots_before == INDEX,
            is_removed,
        )?;
    }
    Ok(())
}
