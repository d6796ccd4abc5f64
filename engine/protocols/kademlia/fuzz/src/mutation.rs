//! Structure-aware mutation: bencode is mutated as a tree, and histories by steps. Byte-level mutation rarely yields
//! valid bencode.

use crate::Target;
use crate::script;
use crate::tree::Tree;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::sync::LazyLock;

/// Bencode and KRPC tokens in libFuzzer's dictionary format: one quoted token per line.
const DICTIONARY: &str = include_str!("../../../../../fixtures/fuzz/kademlia/krpc.dict");

/// The tokens in [`DICTIONARY`].
static WORDS: LazyLock<Vec<&'static [u8]>> = LazyLock::new(|| {
    let lines = DICTIONARY.lines();
    let words = lines.filter_map(|line| line.strip_prefix('"')?.strip_suffix('"'));
    let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
    assert!(words.len() > 30, "the dictionary has too few tokens");
    words
});

/// Mutates the first `size` bytes of `data` and returns the new size, at most `max_size`. Returns `None` if the data is
/// unchanged and the caller should use another mutator.
pub fn mutate(
    target: Target,
    data: &mut [u8],
    size: usize,
    max_size: usize,
    seed: u32,
) -> Option<usize> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed.into());
    if rng.random() {
        return None;
    }
    let mut input = data[..size].to_vec();
    match target {
        Target::Codec => {
            let other = input.clone();
            change(&mut input, &other, &mut rng);
        }
        Target::Formats => return None,
        Target::Node => script::change(&mut input, &mut rng),
    }
    if input.len() > max_size || input == data[..size] {
        return None;
    }
    data[..input.len()].copy_from_slice(&input);
    Some(input.len())
}

/// Mutates a datagram, usually keeping it valid bencode. May splice in parts of `other`.
pub fn change(datagram: &mut Vec<u8>, other: &[u8], rng: &mut ChaCha8Rng) {
    let trees = (Tree::parse(datagram), Tree::parse(other));
    let changes = rng.random_range(1..4);
    if let (Some(mut tree), Some(other)) = trees
        && rng.random_ratio(3, 4)
    {
        for _ in 0..changes {
            mutate_tree(&mut tree, &other, rng);
        }
        datagram.clear();
        tree.write(datagram);
    } else {
        for _ in 0..changes {
            mutate_bytes(datagram, other, rng);
        }
    }
}

/// Mutates a datagram's contents while keeping it valid bencode.
fn mutate_tree(tree: &mut Tree, other: &Tree, rng: &mut ChaCha8Rng) {
    let descend = rng.random_ratio(2, 3);
    match tree {
        Tree::Dictionary(entries) if !entries.is_empty() => {
            let i = rng.random_range(0..entries.len());
            if descend {
                return mutate_tree(&mut entries[i].1, other, rng);
            }
            match rng.random_range(0..5) {
                0 => drop(entries.remove(i)),
                1 => entries.push(entries[i].clone()),
                2 => entries.rotate_left(i),
                3 => entries[i].1 = part(other, rng),
                _ => entries[i].0 = key(other, rng),
            }
        }
        Tree::List(items) if !items.is_empty() => {
            let i = rng.random_range(0..items.len());
            match rng.random_range(0..3) {
                _ if descend => mutate_tree(&mut items[i], other, rng),
                0 => drop(items.remove(i)),
                1 => items.push(items[i].clone()),
                _ => items[i] = part(other, rng),
            }
        }
        Tree::Bytes(bytes) if !bytes.is_empty() => {
            let i = rng.random_range(0..bytes.len());
            match rng.random_range(0..4) {
                0 => bytes[i] = rng.random(),
                1 => bytes.truncate(i),
                2 => bytes.extend_from_within(i..),
                _ => *tree = part(other, rng),
            }
        }
        Tree::Integer(digits) => {
            let numbers = ["0", "1", "-1", "65535", "65536", "9223372036854775807"];
            *digits = match rng.random_range(0..3) {
                0 => rng.random::<i64>().to_string(),
                1 => format!("{}{digits}", rng.random_range(1..10)).replace("-", ""),
                _ => numbers[rng.random_range(0..numbers.len())].to_string(),
            };
        }
        _ => *tree = part(other, rng),
    }
}

/// Returns a random subtree.
fn part(tree: &Tree, rng: &mut ChaCha8Rng) -> Tree {
    let inner = match tree {
        Tree::Dictionary(entries) if !entries.is_empty() => {
            &entries[rng.random_range(0..entries.len())].1
        }
        Tree::List(items) if !items.is_empty() => &items[rng.random_range(0..items.len())],
        _ => return tree.clone(),
    };
    if rng.random_ratio(4, 5) {
        part(inner, rng)
    } else {
        inner.clone()
    }
}

/// Returns a random dictionary key from a tree.
fn key(tree: &Tree, rng: &mut ChaCha8Rng) -> Vec<u8> {
    match tree {
        Tree::Dictionary(entries) if !entries.is_empty() => {
            let (key_here, value) = &entries[rng.random_range(0..entries.len())];
            if matches!(value, Tree::Dictionary(_)) && rng.random() {
                key(value, rng)
            } else {
                key_here.clone()
            }
        }
        _ => b"x".to_vec(),
    }
}

/// Mutates bytes regardless of structure.
fn mutate_bytes(datagram: &mut Vec<u8>, other: &[u8], rng: &mut ChaCha8Rng) {
    let at = rng.random_range(0..=datagram.len());
    let to = (at + rng.random_range(0..24_usize)).min(datagram.len());
    match rng.random_range(0..7) {
        0 if at < datagram.len() => datagram[at] ^= 1 << rng.random_range(0..8),
        1 if at < datagram.len() => datagram[at] = rng.random(),
        2 => drop(datagram.drain(at..to)),
        3 => {
            let word = WORDS[rng.random_range(0..WORDS.len())];
            datagram.splice(at..at, word.iter().copied());
        }
        4 => {
            let part = datagram[at..to].to_vec();
            datagram.splice(to..to, part);
        }
        5 if !other.is_empty() => {
            let from = rng.random_range(0..other.len());
            let until = (from + rng.random_range(1..48_usize)).min(other.len());
            datagram.splice(at..to, other[from..until].iter().copied());
        }
        // Deep nesting.
        6 => {
            let levels = rng.random_range(1..80);
            let word: &[u8] = [&b"l"[..], b"d1:a"][rng.random_range(0..2)];
            datagram.splice(at..at, word.repeat(levels));
        }
        _ => {}
    }
}
