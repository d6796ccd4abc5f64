//! Corrupts a store's files. Each corruption must be reported with the name of its file.

use super::{STORE, World, short};
use holdfast_host::{Disk, OpenMode};
use holdfast_replica_harness::machine::{Machine, Stop};
use holdfast_segments::{Segments, SegmentsError};
use std::path::Path;

impl World {
    /// Corrupts a byte of a segment, checks that the error names the file, and rewrites it as if from another member's
    /// copy.
    pub(super) fn corrupt(&mut self, store: &mut Segments) -> Result<(), Stop> {
        let segments = store.current().segments.clone();
        if segments.is_empty() {
            return Ok(());
        }
        let Machine { disk, rng, log, .. } = &mut self.machine;
        let segment = *rng.pick(&segments);
        let name = segment.file_name();
        let offset = 8 + rng.range(0, segment.length + 4);
        let path = Path::new(STORE).join(&name);
        if disk.rot(&path, offset, 1 << rng.range(0, 8)).is_err() {
            return Ok(());
        }

        log.call(|| {
            format!(
                "corrupt byte {offset} of {}, verify it and rewrite it",
                short(&name)
            )
        });
        let checked = store.read(disk, segment).and_then(|reader| {
            let checked = reader.check(disk);
            reader.close(disk);
            checked
        });
        let is_named =
            matches!(&checked, Err(SegmentsError::Corrupt { file, .. }) if *file == name);
        // An empty segment has nothing to read.
        if !is_named && segment.length > 0 && !disk.power_failed() {
            let message = format!("expected {name} to be reported as corrupt, got {checked:?}");
            return Err(Stop::Broken("storage", message));
        }
        self.machine.note("damaged");

        let content = self.contents[&segment].clone();
        while !matches!(self.write(store, &content), Ok(written) if written == segment) {
            // Restore the power and retry the repair.
            self.has_survived_cut |= self.machine.disk.power_failed();
            self.machine.disk.keep_power();
        }
        Ok(())
    }

    /// Corrupts the newest version list for one start. It must be reported, not skipped.
    pub(super) fn open_with_corrupt_version_list(&mut self) -> Result<(), Stop> {
        if self.committed.number == 0 {
            return Ok(());
        }
        let Machine { disk, rng, log, .. } = &mut self.machine;
        let names = disk.list(Path::new(STORE))?;
        let is_list = |name: &&String| name.starts_with("state-") && !name.ends_with(".tmp");
        let Some(newest) = names.iter().rfind(is_list) else {
            let message = format!("expected a version list, got the files {names:?}");
            return Err(Stop::Broken("recovery", message));
        };
        let path = Path::new(STORE).join(newest);
        let file = disk.open(&path, OpenMode::Read)?;
        let length = disk.len(file)?;
        disk.close(file);
        if length == 0 {
            let message = format!("expected a version list in {newest}, got an empty file");
            return Err(Stop::Broken("recovery", message));
        }

        let offset = rng.range(0, length);
        let mask = 1 << rng.range(0, 8);
        log.call(|| format!("open the store while byte {offset} of {newest} is corrupt"));
        disk.rot(&path, offset, mask)?;
        let got = match Segments::open(disk, self.options.clone()) {
            Err(SegmentsError::Corrupt { file, .. }) if file == *newest => None,
            // An fsync failed before the file was read.
            Err(SegmentsError::Disk(_)) => None,
            Err(error) => Some(error.to_string()),
            Ok(store) => Some(format!("a store at version {}", store.current().number)),
        };
        if let Some(got) = got {
            let message = format!("expected {newest} to be reported as corrupt, got {got}");
            return Err(Stop::Broken("recovery", message));
        }

        log.result(|| "rejected".to_owned());
        disk.rot(&path, offset, mask)?;
        disk.kill();
        Ok(())
    }
}
