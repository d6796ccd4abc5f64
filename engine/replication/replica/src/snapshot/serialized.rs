//! The serialized form of a file-backed state. It is regenerated on every read, so sending it needs no disk space.

use crate::{StateMachine, machine::files::read_error};
use holdfast_host::contained;
use std::{
    fmt, io,
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
};

/// Generates the chunk at a cursor and returns it with the next cursor.
type ChunkFn = Box<dyn Fn(u64) -> io::Result<(Vec<u8>, Option<u64>)> + Send + Sync>;

pub struct GeneratedPart {
    chunk: ChunkFn,
    /// The offset and cursor of each chunk.
    starts: Vec<(u64, u64)>,
    bytes: u64,
    checksum: u32,
}

impl fmt::Debug for GeneratedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Made").field(&self.bytes).finish()
    }
}

impl GeneratedPart {
    /// Generates all chunks once to compute their offsets and checksum. Returns `None` if `stop` is set in the
    /// meantime.
    pub fn of(
        machine: impl StateMachine,
        chunk_bytes: usize,
        stop: &AtomicBool,
    ) -> io::Result<Option<GeneratedPart>> {
        let chunk = move |cursor| {
            let files = machine.files().expect("the state machine has files");
            contained(|| files.chunk(cursor, chunk_bytes)).map_err(|panic| read_error(files, panic))
        };
        let mut starts = Vec::new();
        let mut bytes = 0;
        let mut checksum = 0;
        let mut next = Some(0);
        while let Some(cursor) = next {
            if stop.load(Ordering::Relaxed) {
                return Ok(None);
            }
            starts.push((bytes, cursor));
            let data;
            (data, next) = chunk(cursor)?;
            bytes += data.len() as u64;
            checksum = crc32c::crc32c_append(checksum, &data);
        }
        Ok(Some(GeneratedPart {
            chunk: Box::new(chunk),
            starts,
            bytes,
            checksum,
        }))
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Extends `checksum`, which covers the preceding bytes, to cover these bytes too.
    pub fn append_to(&self, checksum: u32) -> u32 {
        crc32c::crc32c_combine(checksum, self.checksum, self.bytes as usize)
    }

    /// Appends a range of the bytes to `out`.
    pub fn read(&self, range: Range<u64>, out: &mut Vec<u8>) -> io::Result<()> {
        let first = self.starts.partition_point(|(at, _)| *at <= range.start) - 1;
        let chunks = self.starts[first..].iter();
        for (at, cursor) in chunks.take_while(|(at, _)| *at < range.end) {
            let (chunk, _) = (self.chunk)(*cursor)?;
            let cut = |position: u64| chunk.len().min(position.saturating_sub(*at) as usize);
            out.extend_from_slice(&chunk[cut(range.start)..cut(range.end)]);
        }
        Ok(())
    }
}
