//! Rewrites a ledger whose timestamps are in the future.

use super::{Books, BooksOptions};
use holdfast_host::{Disk, FileId, OpenMode, UnixTime, write_all_at};
use holdfast_ledger::{History, Memory, Redating};
use holdfast_replica::{DiskMachine, PinnedFile, PinnedPart, SegmentMachine};
use holdfast_segments::SegmentsError;
use std::{error::Error, io, path::Path};

/// Maximum number of events that are read at once.
const PAGE: usize = 1 << 13;
/// The size of each read of a file that is copied, in bytes.
const COPY_BYTES: u64 = 1 << 20;

impl Books {
    /// Rewrites `file`, the ledger's part of a backup, so that nothing in it is later than `time`. Returns the numbers of
    /// accounts and of events that were re-dated. The caller deletes the temporary files in `options.directory`.
    ///
    /// Client sessions are dropped, because their stored replies have the old timestamps.
    pub fn reset_time(
        disk: &mut dyn Disk,
        options: &BooksOptions,
        file: &Path,
        time: UnixTime,
    ) -> Result<(usize, usize), Box<dyn Error>> {
        let within = |name| BooksOptions {
            directory: options.directory.join(name),
            ..options.clone()
        };
        let mut original = Books::open(disk, within("original"))?;
        let mut copy = Books::open(disk, within("copy"))?;
        let mut rewrite = || -> Result<_, Box<dyn Error>> {
            original.install(disk, file)?;
            let counts = copy.redate_from(disk, &mut original, time.as_nanos())?;
            let pinned = copy.hold(disk, time, file)?;
            write_pinned(disk, &pinned, file)?;
            Ok(counts)
        };
        let counts = rewrite();
        // The files are closed before the result is examined, so that an error does not leak them.
        original.archive.close(disk);
        copy.archive.close(disk);
        counts
    }

    /// Fills this empty ledger with the content of `original`.
    fn redate_from(
        &mut self,
        disk: &mut dyn Disk,
        original: &mut Books,
        time: u64,
    ) -> Result<(usize, usize), Box<dyn Error>> {
        let redating = original.with_history(disk, |ledger, _| Redating::new(ledger, time))?;
        let mut redating = redating.ok_or("the timestamps just before the new time are in use")?;
        let mut recent = Memory::default();
        redating.account_ids().for_each(|id| recent.add_account(id));

        let limit = PAGE.min(self.options.part);
        loop {
            let events = original.with_history(disk, |ledger, _| {
                redating.next_events(ledger.history(), limit)
            })?;
            if events.is_empty() {
                break;
            }
            for event in &events {
                recent.append(&redating.redate(*event));
            }
            self.archive_if_full(disk, &mut recent)?;
        }

        for part in 0..original.archive.part_count() {
            let ids = original.archive.burnt_ids(disk, part)?;
            ids.iter().for_each(|id| recent.burn(*id));
            self.archive_if_full(disk, &mut recent)?;
        }
        let original_ledger = original.in_memory();
        for id in original_ledger.history().burnt() {
            recent.burn(*id);
        }

        let counts = (redating.future_accounts, redating.future_events);
        self.ledger = Some(redating.finish(original_ledger, recent));
        // The copy reflects the same commands, so it must be saved under the same log index.
        self.applied = original.applied;
        Ok(counts)
    }

    fn archive_if_full(
        &mut self,
        disk: &mut dyn Disk,
        recent: &mut Memory,
    ) -> Result<(), SegmentsError> {
        if recent.counts().iter().sum::<usize>() >= self.options.part {
            self.archive.add(disk, recent.split_off())?;
        }
        Ok(())
    }
}

/// Durably writes the parts of `pinned` to a new file.
fn write_pinned(disk: &mut dyn Disk, pinned: &PinnedFile, path: &Path) -> io::Result<()> {
    let file = disk.open(path, OpenMode::CreateNew)?;
    let written = pinned
        .parts()
        .iter()
        .try_for_each(|part| append(disk, file, part))
        .and_then(|()| disk.sync(file));
    disk.close(file);
    written
}

fn append(disk: &mut dyn Disk, file: FileId, part: &PinnedPart) -> io::Result<()> {
    let end = disk.len(file)?;
    let source = match part {
        PinnedPart::Bytes(bytes) => return write_all_at(disk, file, end, bytes),
        PinnedPart::File(path) => disk.freeze(path)?,
    };
    for offset in (0..source.bytes()).step_by(COPY_BYTES as usize) {
        let mut chunk = vec![0; COPY_BYTES.min(source.bytes() - offset) as usize];
        source.read_exact_at(offset, &mut chunk)?;
        write_all_at(disk, file, end + offset, &chunk)?;
    }
    Ok(())
}
