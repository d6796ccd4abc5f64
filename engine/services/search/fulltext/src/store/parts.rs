//! Moves documents from buffers to parts in memory, from there to files, and through merges.

use super::Store;
use crate::{
    Definition, Error, Merge, Merged,
    part::{Packed, Part},
    reading,
};
use holdfast_host::Disk;
use holdfast_segments::{Segment, SegmentsError};
use std::sync::Arc;

impl Store {
    /// Returns the size of the block cache, the buffered documents and the parts that are not in files yet.
    pub fn memory_bytes(&self) -> usize {
        let buffers = self.indexes.values().map(|index| index.buffer.bytes);
        let parts = self.indexes.values().flat_map(|index| index.parts.iter());
        let unsaved = parts
            .filter(|entry| entry.file.is_none())
            .map(|entry| entry.part.packed.bytes());
        self.files.cached_bytes() + buffers.chain(unsaved).sum::<usize>()
    }

    pub(super) fn is_buffer_full(&self) -> bool {
        let buffers = self.indexes.values().map(|index| index.buffer.bytes);
        buffers.sum::<usize>() > self.options.buffer_bytes
    }

    /// Enforces the memory limits.
    pub(super) fn enforce_memory_limits(&mut self, disk: &mut dyn Disk) -> Result<(), Error> {
        while self.is_buffer_full()
            && let Some(fullest) = self
                .indexes
                .values_mut()
                .max_by_key(|index| index.buffer.bytes)
        {
            fullest.seal();
        }
        self.files.close_unused(disk);
        self.write_parts(disk, self.options.small_bytes)
    }

    /// Makes the buffer of an index searchable. Small merges run immediately, so that tiny parts do not accumulate
    /// behind a large merge.
    pub(super) fn seal(&mut self, disk: &mut dyn Disk, name: &str) -> Result<(), Error> {
        if self.index(name)?.buffer.bytes == 0 {
            return Ok(());
        }
        self.index(name)?.seal();
        while let Some((_, run)) = self.indexes[name]
            .due_merge(&self.options)
            .filter(|(bytes, _)| *bytes <= self.options.small_bytes)
        {
            let merged = self.index(name)?.begin_merge(run, None).run(disk);
            self.finish_merge(disk, merged)?;
        }
        Ok(())
    }

    /// Moves the parts above a size from memory to files.
    pub(super) fn write_parts(&mut self, disk: &mut dyn Disk, above: usize) -> Result<(), Error> {
        let mut large = Vec::new();
        for (name, index) in &self.indexes {
            let parts = index
                .parts
                .iter()
                .enumerate()
                .filter(|(_, entry)| entry.file.is_none() && entry.part.packed.bytes() > above);
            large.extend(parts.map(|(position, _)| (name.clone(), position)));
        }
        for (name, position) in large {
            let index = &self.indexes[&name];
            let mut writer = self.segments.create(disk)?;
            if let Err(error) =
                index.parts[position]
                    .part
                    .packed
                    .write(disk, &mut writer, index.head.id)
            {
                self.segments.abandon(disk, writer);
                return Err(error);
            }
            let file = self.segments.finish(disk, writer)?;
            let part = Arc::new(self.open_part(disk, file, &index.definition)?);
            let index = self.index(&name)?;
            (index.parts[position].part, index.parts[position].file) = (part, Some(file));
            index.forget_view();
        }
        Ok(())
    }

    pub(super) fn open_part(
        &self,
        disk: &mut dyn Disk,
        file: Segment,
        definition: &Definition,
    ) -> Result<Part, SegmentsError> {
        let bytes = self
            .files
            .adopt(self.segments.read(disk, file)?, file.length as usize);
        let part = reading(disk, || Part::open(Packed::within(&bytes)?, definition));
        part.map_err(|error| self.cause(&error))
    }

    /// Returns the underlying cause of a storage error, identifying the corrupt file if there is one. tantivy
    /// replaces some errors with its own, so the message does not tell.
    pub fn cause(&self, error: &Error) -> SegmentsError {
        self.files
            .corruption()
            .unwrap_or_else(|| std::io::Error::other(error.clone()).into())
    }

    /// Returns whether [`begin_merge`](Self::begin_merge) would find work.
    pub fn wants_merge(&self) -> bool {
        self.indexes
            .values()
            .any(|index| index.due_merge(&self.options).is_some())
    }

    /// Begins the cheapest merge that is due.
    pub fn begin_merge(&mut self, disk: &mut dyn Disk) -> Result<Option<Merge>, Error> {
        let due = self
            .indexes
            .values_mut()
            .filter_map(|index| Some((index.due_merge(&self.options)?, index)));
        let Some(((bytes, run), index)) = due.min_by_key(|((bytes, _), _)| *bytes) else {
            return Ok(None);
        };
        let writer = (bytes > self.options.small_bytes)
            .then(|| self.segments.create(disk))
            .transpose()?;
        Ok(Some(index.begin_merge(run, writer)))
    }

    /// Replaces the inputs of a merge with its result. Files referenced by the saved state are kept until the next
    /// save.
    ///
    /// # Errors
    /// Fails if the merge failed. The parts are then unchanged.
    pub fn finish_merge(&mut self, disk: &mut dyn Disk, merged: Merged) -> Result<(), Error> {
        let Merged { mut merge, result } = merged;
        let index = self
            .indexes
            .values()
            .find(|index| index.inputs_of(&merge).is_some());
        let is_void = index.is_none() || !result.as_ref().is_ok_and(|packed| packed.documents > 0);
        if let Some(writer) = merge.writer.take_if(|_| is_void) {
            self.segments.abandon(disk, writer);
        }
        let Some(index) = index else { return Ok(()) };
        let part = match (result?, merge.writer.take()) {
            (Packed { documents: 0, .. }, _) => None,
            (packed, None) => Some((Part::open(packed, &index.definition)?, None)),
            (_, Some(writer)) => {
                let file = self.segments.finish(disk, writer)?;
                Some((self.open_part(disk, file, &index.definition)?, Some(file)))
            }
        };
        for file in self
            .index(&index.head.name.clone())?
            .end_merge(&merge, part)
        {
            self.segments.forget(file);
        }
        self.segments.let_go(disk);
        Ok(())
    }

    /// Returns the size of the files that only the saved state still references.
    pub fn obsolete_bytes(&self) -> u64 {
        let used: std::collections::BTreeSet<Segment> = self.part_files().collect();
        self.segments
            .current()
            .segments
            .iter()
            .skip(1)
            .filter(|file| !used.contains(file))
            .map(|file| file.length)
            .sum()
    }

    pub(super) fn part_files(&self) -> impl Iterator<Item = Segment> {
        self.indexes
            .values()
            .flat_map(|index| index.files())
            .map(|(file, _)| file)
    }
}
