use crate::item::NONE;

/// Maximum number of items in a chunk.
const CHUNK_LEN: usize = 512;

/// An index from one client's units to the items that hold them.
#[derive(Clone, Debug)]
pub(crate) struct Units {
    /// The client ID in the wire format.
    pub id: u64,
    /// The number of known units.
    pub known: u32,
    /// The items in clock order, split into chunks so that an insertion moves few entries.
    chunks: Vec<Vec<Entry>>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The clock of the item's first unit.
    clock: u32,
    item: u32,
}

impl Units {
    pub fn new(id: u64) -> Units {
        Units {
            id,
            known: 0,
            chunks: Vec::new(),
        }
    }

    /// Returns the chunk and offset of the item that holds the unit.
    fn locate(&self, clock: u32) -> (usize, usize) {
        let chunk = self.chunks.partition_point(|chunk| chunk[0].clock <= clock) - 1;
        let within = self.chunks[chunk].partition_point(|entry| entry.clock <= clock) - 1;
        (chunk, within)
    }

    /// Returns the item that holds a known unit.
    pub fn find(&self, clock: u32) -> u32 {
        debug_assert!(clock < self.known, "the unit must be known");
        // Fast path: it is usually the last item.
        if let Some(last) = self.chunks.last().and_then(|chunk| chunk.last())
            && last.clock <= clock
        {
            return last.item;
        }
        let (chunk, within) = self.locate(clock);
        self.chunks[chunk][within].item
    }

    /// Returns the item that holds the last unit.
    pub fn last(&self) -> u32 {
        let last = self.chunks.last().and_then(|chunk| chunk.last());
        last.map_or(NONE, |entry| entry.item)
    }

    /// Appends an item whose units follow the last known unit.
    pub fn push(&mut self, clock: u32, item: u32) {
        match self.chunks.last_mut() {
            Some(last) if last.len() < CHUNK_LEN => last.push(Entry { clock, item }),
            _ => self.chunks.push(vec![Entry { clock, item }]),
        }
    }

    /// Inserts an item that was split off another.
    pub fn insert(&mut self, clock: u32, item: u32) {
        let (chunk, within) = self.locate(clock);
        let full = &mut self.chunks[chunk];
        full.insert(within + 1, Entry { clock, item });
        if full.len() > CHUNK_LEN {
            let rest = full.split_off(CHUNK_LEN / 2);
            self.chunks.insert(chunk + 1, rest);
        }
    }

    /// Removes an item that was merged into another.
    pub fn remove(&mut self, clock: u32) {
        let (chunk, within) = self.locate(clock);
        debug_assert_eq!(self.chunks[chunk][within].clock, clock);
        self.chunks[chunk].remove(within);
        if self.chunks[chunk].is_empty() {
            self.chunks.remove(chunk);
        }
    }

    /// Returns the items in clock order, starting with the one that holds this unit.
    pub fn from(&self, clock: u32) -> impl Iterator<Item = u32> + '_ {
        let (chunk, within) = if clock < self.known {
            self.locate(clock)
        } else {
            (self.chunks.len(), 0)
        };
        let first = self
            .chunks
            .get(chunk)
            .map_or(&[][..], |chunk| &chunk[within..]);
        let rest = self.chunks.iter().skip(chunk + 1).flatten();
        first.iter().chain(rest).map(|entry| entry.item)
    }
}
