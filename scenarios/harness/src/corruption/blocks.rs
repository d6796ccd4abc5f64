//! Silent corruption of one block of a file.

use holdfast_sim::{disk::SimDisk, draw::SeededRng, plan::Corruption};
use std::{
    fmt,
    ops::Range,
    path::{Path, PathBuf},
};

/// The unit of a zeroed, misdirected or lost write.
const BLOCK_BYTES: usize = 4096;
/// The end of a log that is spared. Corruption of its last write looks like a write that a power cut has torn.
const LOG_TAIL_BYTES: usize = 8192;

/// The location of a block that has been corrupted.
pub struct CorruptBlock {
    /// The file that contains the block.
    pub path: PathBuf,
    offset: u64,
}

impl fmt::Display for CorruptBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        let offset = self.offset;
        write!(f, "{path} changes in the block at byte {offset}")
    }
}

/// A file, and the part of it that may be corrupted.
struct Target {
    path: PathBuf,
    bytes: Vec<u8>,
    blocks: Range<usize>,
}

impl Target {
    fn block(&self, number: usize) -> &[u8] {
        block(&self.bytes, number)
    }
}

fn block(bytes: &[u8], number: usize) -> &[u8] {
    bytes.chunks(BLOCK_BYTES).nth(number).unwrap_or_default()
}

fn targets(disk: &SimDisk, is_target: &dyn Fn(&str) -> bool) -> Vec<Target> {
    let files = disk.files().into_iter().filter(|(path, _)| is_target(path));
    let targets = files.map(|(name, _)| {
        let path = Path::new("/").join(&name);
        let bytes = disk.contents(&path).expect("it was just listed");
        let end = if name.ends_with(".log") {
            bytes.len().saturating_sub(LOG_TAIL_BYTES) / BLOCK_BYTES
        } else {
            bytes.len().div_ceil(BLOCK_BYTES)
        };
        Target {
            path,
            bytes,
            blocks: 0..end,
        }
    });
    targets.filter(|target| !target.blocks.is_empty()).collect()
}

/// Corrupts a random block of the files that `is_target` selects by their path without the leading slash. A lost write
/// takes its contents from `image`. Returns `None` if the fault would change no block.
pub fn corrupt_block(
    disk: &mut SimDisk,
    image: &SimDisk,
    is_target: &dyn Fn(&str) -> bool,
    kind: Corruption,
    rng: &mut SeededRng,
) -> Option<CorruptBlock> {
    let targets = targets(disk, is_target);
    // For each file, the blocks that the fault would change, with their new contents.
    let mut changes: Vec<Vec<(&Target, usize, Vec<u8>)>> = Vec::new();
    for target in &targets {
        let earlier = image.contents(&target.path).unwrap_or_default();
        let changed = target.blocks.clone().filter_map(|number| {
            let old = target.block(number);
            let mut new = match kind {
                Corruption::BitFlip => flip_bit(old, rng),
                Corruption::LostWrite => block(&earlier, number).to_vec(),
                Corruption::MisdirectedWrite => {
                    let source = rng.pick(&targets);
                    source
                        .block(rng.range(0, source.blocks.end as u64) as usize)
                        .to_vec()
                }
                _ => Vec::new(),
            };
            new.resize(old.len(), 0);
            (new != old).then_some((target, number, new))
        });
        let changed = Vec::from_iter(changed);
        let weight = if target.path.to_string_lossy().contains(".db") {
            2
        } else {
            1
        };
        changes.extend(std::iter::repeat_n(changed, weight).filter(|changed| !changed.is_empty()));
    }
    if changes.is_empty() {
        return None;
    }

    let of_file = rng.pick(&changes);
    let (target, number, new) = rng.pick(of_file);
    let offset = (number * BLOCK_BYTES) as u64;
    disk.overwrite(&target.path, offset, new)
        .expect("it was just listed");
    let path = target.path.clone();
    Some(CorruptBlock { path, offset })
}

/// Flips one bit in a byte that is not zero, because most zeros are padding.
fn flip_bit(block: &[u8], rng: &mut SeededRng) -> Vec<u8> {
    let mut block = block.to_vec();
    let used = Vec::from_iter((0..block.len()).filter(|at| block[*at] != 0));
    if !used.is_empty() {
        block[*rng.pick(&used)] ^= 1 << rng.range(0, 8);
    }
    block
}
