use crate::item::NONE;

/// Maximum number of items in a chunk.
const PIECE: usize = 512;

/// An index from one client's units to the items that hold them.
#[derive(Clone, Debug)]
pub(crate) struct Units {
    /// The client ID in the wire format.
    pub id: u64,
    /// The number of known units.
    pub known: u32,
    /// The first clock and index of each item, sorted and split into chunks so that an insertion moves few entries.
    pieces: Vec<Vec<(u32, u32)>>,
}

impl Units {
    pub fn new(id: u64) -> Units {
        Units {
            id,
            known: 0,
            pieces: Vec::new(),
        }
    }

    /// Returns the chunk and offset of the item that holds the unit.
    fn place(&self, clock: u32) -> (usize, usize) {
        let piece = self.pieces.partition_point(|piece| piece[0].0 <= clock) - 1;
        let within = self.pieces[piece].partition_point(|one| one.0 <= clock) - 1;
        (piece, within)
    }

    /// Returns the item that holds a known unit.
    pub fn find(&self, clock: u32) -> u32 {
        debug_assert!(clock < self.known, "the unit must be known");
        // Fast path: it is usually the last item.
        if let Some((first, item)) = self.pieces.last().and_then(|piece| piece.last())
            && *first <= clock
        {
            return *item;
        }
        let (piece, within) = self.place(clock);
        self.pieces[piece][within].1
    }

    /// Returns the item that holds the last unit.
    pub fn last(&self) -> u32 {
        let last = self.pieces.last().and_then(|piece| piece.last());
        last.map_or(NONE, |one| one.1)
    }

    /// Appends an item whose units follow the last known unit.
    pub fn push(&mut self, clock: u32, item: u32) {
        match self.pieces.last_mut() {
            Some(last) if last.len() < PIECE => last.push((clock, item)),
            _ => self.pieces.push(vec![(clock, item)]),
        }
    }

    /// Inserts an item that was split off another.
    pub fn insert(&mut self, clock: u32, item: u32) {
        let (piece, within) = self.place(clock);
        let full = &mut self.pieces[piece];
        full.insert(within + 1, (clock, item));
        if full.len() > PIECE {
            let rest = full.split_off(PIECE / 2);
            self.pieces.insert(piece + 1, rest);
        }
    }

    /// Removes an item that was merged into another.
    pub fn remove(&mut self, clock: u32) {
        let (piece, within) = self.place(clock);
        debug_assert_eq!(self.pieces[piece][within].0, clock);
        self.pieces[piece].remove(within);
        if self.pieces[piece].is_empty() {
            self.pieces.remove(piece);
        }
    }

    /// Returns the items in clock order, starting with the one that holds this unit.
    pub fn from(&self, clock: u32) -> impl Iterator<Item = u32> + '_ {
        let (piece, within) = match clock < self.known {
            true => self.place(clock),
            false => (self.pieces.len(), 0),
        };
        let first = self
            .pieces
            .get(piece)
            .map_or(&[][..], |piece| &piece[within..]);
        let rest = self.pieces.iter().skip(piece + 1).flatten();
        first.iter().chain(rest).map(|one| one.1)
    }
}
