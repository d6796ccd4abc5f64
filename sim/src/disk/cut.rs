//! Decides the outcome of a power cut for every unsynced sector, file length and directory change.

use crate::{
    draw::{Domain, SeededRng, unit},
    plan::PowerCutProfile,
};
use std::fmt;

/// Whether a cut loses all unsynced data, keeps all of it, or decides for each item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    LoseAll,
    KeepAll,
    Each,
}

/// One power cut of one disk.
pub(super) struct Cut {
    profile: PowerCutProfile,
    mode: Mode,
    seed: u64,
    entity: u64,
}

/// The outcome for one unsynced sector.
pub(super) enum SectorFate {
    /// The old contents remain.
    Lost,
    /// The new contents are persisted.
    Persisted,
    /// A torn write: this many new bytes, followed by old ones.
    TornAfter(usize),
    /// A torn write: this many old bytes, followed by new ones.
    TornBefore(usize),
    /// Bytes that were changed are replaced with garbage from this stream.
    Garbage(SeededRng),
}

/// Counts of the effects of power cuts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CutCounts {
    /// Unsynced sectors that were persisted.
    pub retained: u64,
    /// Unsynced sectors that were lost.
    pub lost: u64,
    /// Sectors that were partially written.
    pub torn: u64,
    /// Sectors that contain garbage.
    pub garbled: u64,
    /// Files whose length differs from the one the process saw.
    pub lengths_lost: u64,
    /// Directory changes that were lost.
    pub names_lost: u64,
}

/// Describes which unsynced data was lost.
impl fmt::Display for CutCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [
            (self.lost, "sectors lost"),
            (self.torn, "sectors torn"),
            (self.garbled, "sectors garbled"),
            (self.lengths_lost, "file lengths lost"),
            (self.names_lost, "directory changes lost"),
        ];
        let some = counts.iter().filter(|(count, _)| *count > 0);
        let words: Vec<String> = some
            .map(|(count, label)| format!("{count} {label}"))
            .collect();
        if words.is_empty() {
            f.write_str("the power cut loses no written data")
        } else {
            write!(f, "the power cut loses unsynced data: {}", words.join(", "))
        }
    }
}

impl CutCounts {
    pub(super) fn add(&mut self, outcome: &SectorFate) {
        match outcome {
            SectorFate::Lost => self.lost += 1,
            SectorFate::Persisted => self.retained += 1,
            SectorFate::TornAfter(_) | SectorFate::TornBefore(_) => self.torn += 1,
            SectorFate::Garbage(_) => self.garbled += 1,
        }
    }
}

/// The purpose of each random stream of a cut, encoded in the upper bits of the draw index.
#[derive(Clone, Copy)]
enum Purpose {
    Mode = 0,
    Sector,
    Noise,
    Length,
    NameOrder,
    Name,
}

impl Cut {
    /// Creates the `number`-th power cut of the disk of `node`.
    pub(super) fn new(seed: u64, node: u32, number: u32, profile: &PowerCutProfile) -> Self {
        let mut cut = Cut {
            profile: profile.clone(),
            mode: Mode::Each,
            seed,
            entity: (u64::from(node) << 32) | u64::from(number),
        };
        let lot = unit(cut.bits(Purpose::Mode, 0, 0));
        if lot < profile.lose_all {
            cut.mode = Mode::LoseAll;
        } else if lot < profile.lose_all + profile.keep_all {
            cut.mode = Mode::KeepAll;
        }
        cut
    }

    /// Returns the random word for one item. Draws for different sectors and names are independent.
    fn bits(&self, purpose: Purpose, owner: u32, index: u64) -> u64 {
        self.rng(purpose, owner, index).nth(0)
    }

    fn rng(&self, purpose: Purpose, owner: u32, index: u64) -> SeededRng {
        let stream = SeededRng::new(self.seed, Domain::PowerCut, self.entity);
        let owner = stream.nth(((purpose as u64) << 32) | u64::from(owner));
        SeededRng::new(owner, Domain::PowerCut, index)
    }

    pub(super) fn sector(&self, inode: u32, sector: u64) -> SectorFate {
        match self.mode {
            Mode::LoseAll => return SectorFate::Lost,
            Mode::KeepAll => return SectorFate::Persisted,
            Mode::Each => {}
        }
        let profile = &self.profile;
        let bits = self.bits(Purpose::Sector, inode, sector);
        let sum = profile.keep + profile.lose + profile.tear + profile.garbage;
        let mut lot = unit(bits) * sum;
        for (weight, outcome) in [
            (profile.keep, SectorFate::Persisted),
            (profile.lose, SectorFate::Lost),
        ] {
            if lot < weight {
                return outcome;
            }
            lot -= weight;
        }
        let mut rng = self.rng(Purpose::Noise, inode, sector);
        if lot < profile.tear {
            let bytes = rng.range(1, super::SECTOR as u64) as usize;
            return if rng.chance(0.7) {
                SectorFate::TornAfter(bytes)
            } else {
                SectorFate::TornBefore(bytes)
            };
        }
        // Rounding can leave `lot` here even if garbage has no weight.
        if profile.garbage > 0.0 {
            SectorFate::Garbage(rng)
        } else {
            SectorFate::Lost
        }
    }

    /// Chooses the length of a file that was `durable` at the last sync, is `new` now, and has ranged from `min` to
    /// `max` in between.
    pub(super) fn length(&self, inode: u32, durable: u64, new: u64, min: u64, max: u64) -> u64 {
        match self.mode {
            Mode::LoseAll => return durable,
            Mode::KeepAll => return new,
            Mode::Each if min == max => return new,
            Mode::Each => {}
        }
        let mut rng = self.rng(Purpose::Length, inode, 0);
        if rng.chance(self.profile.keep_length) {
            return new;
        }
        if rng.chance(0.5) {
            durable
        } else {
            rng.range(min, max + 1)
        }
    }

    /// Chooses which of a directory's `count` pending changes were persisted, in order.
    pub(super) fn names(&self, directory: u32, count: usize) -> Vec<bool> {
        match self.mode {
            Mode::LoseAll => return vec![false; count],
            Mode::KeepAll => return vec![true; count],
            Mode::Each => {}
        }
        let keep = |index| {
            unit(self.bits(Purpose::Name, directory, index as u64)) < self.profile.keep_name
        };
        let in_order =
            unit(self.bits(Purpose::NameOrder, directory, 0)) < self.profile.names_in_order;
        // In order, only a prefix of the changes survives, as with a journal. Otherwise any subset may.
        let mut intact = true;
        (0..count)
            .map(|index| {
                let is_persisted = keep(index);
                intact &= is_persisted;
                if in_order { intact } else { is_persisted }
            })
            .collect()
    }
}
