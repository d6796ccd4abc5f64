//! Replaces `:authority` with `host` in HPACK header blocks (RFC 7541), without decoding any string.
//!
//! Authorities never enter the server's dynamic table. It therefore evicts no entry before the client's table does, and
//! an entry's index differs only by the number of newer authorities.

use std::collections::VecDeque;

const STATIC_ENTRIES: usize = 61;
/// The number of entries that fit in a dynamic table of the default size, which the server does not raise.
const MAX_ENTRIES: usize = 4096 / 32;
/// The encoded size of the values that fit in that table. A Huffman code has up to 30 bits.
const MAX_VALUE_BYTES: usize = 4096 * 4;
/// A literal without indexing, whose name is `host` in the static table.
const HOST: [u8; 2] = [0x0f, 38 - 0x0f];
const CODED_AUTHORITY: &[u8] = b"\xb8\x3b\x53\x39\xec\x32\x7d\x7f";
/// The seven bits of the Huffman code of `:`.
const CODED_COLON: u8 = 0b101_1100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    Authority,
    OtherPseudo,
    Regular,
}

/// The client's dynamic table, newest first. It may still hold entries that the client has evicted.
#[derive(Default)]
pub(super) struct Table {
    /// Each entry's name and, for an authority, its encoded value.
    entries: VecDeque<(Name, Box<[u8]>)>,
    value_bytes: usize,
}

impl Table {
    /// Appends the rewritten block to `output`. Returns `None` if it is malformed.
    pub(super) fn rewrite(&mut self, mut block: &[u8], output: &mut Vec<u8>) -> Option<()> {
        let mut host = None;
        let mut first_regular = None;
        output.reserve(block.len() + 64);
        while let Some(&first) = block.first() {
            let bits = match first {
                0x80.. => 7,
                0x40.. => 6,
                0x20.. => 5,
                _ => 4,
            };
            let is_indexed = bits == 7;
            let is_inserted = bits == 6;
            let is_size_update = bits == 5;
            let index = integer(&mut block, bits)?;
            if is_size_update {
                put_integer(first, bits, index, output);
                continue;
            }

            let strings = block;
            let (name, server_index, mut value) = match index {
                0 if is_indexed => return None,
                0 => (literal_name(&mut block)?, 0, &[][..]),
                _ => self.get(index)?,
            };
            if !is_indexed {
                let start = block;
                string(&mut block)?;
                value = &start[..start.len() - block.len()];
            }

            let mut stored = Box::default();
            if name == Name::Authority {
                if host.replace([&HOST, value].concat()).is_some() {
                    return None;
                }
                if is_inserted {
                    stored = value.into();
                }
            } else {
                if name == Name::Regular {
                    first_regular.get_or_insert(output.len());
                }
                put_integer(first, bits, server_index, output);
                output.extend_from_slice(&strings[..strings.len() - block.len()]);
            }
            if is_inserted {
                self.insert(name, stored);
            }
        }

        // It must follow the pseudo-headers, and takes precedence over a `host` that the client sent.
        let offset = first_regular.unwrap_or(output.len());
        output.splice(offset..offset, host.unwrap_or_default());
        Some(())
    }

    /// Returns an entry's name, its index at the server and, for an authority, its encoded value.
    fn get(&self, index: usize) -> Option<(Name, usize, &[u8])> {
        Some(match index {
            0 => return None,
            1 => (Name::Authority, index, &[0]),
            2..=14 => (Name::OtherPseudo, index, &[]),
            15..=STATIC_ENTRIES => (Name::Regular, index, &[]),
            _ => {
                let position = index - STATIC_ENTRIES - 1;
                let (name, value) = self.entries.get(position)?;
                let newer = self.entries.range(..position);
                let authorities = newer.filter(|(name, _)| *name == Name::Authority).count();
                (*name, index - authorities, value)
            }
        })
    }

    fn insert(&mut self, name: Name, value: Box<[u8]>) {
        self.value_bytes += value.len();
        self.entries.push_front((name, value));
        while (self.entries.len() > MAX_ENTRIES || self.value_bytes > MAX_VALUE_BYTES)
            && let Some((_, value)) = self.entries.pop_back()
        {
            self.value_bytes -= value.len();
        }
    }
}

fn literal_name(block: &mut &[u8]) -> Option<Name> {
    Some(match string(block)? {
        (false, b":authority") | (true, CODED_AUTHORITY) => Name::Authority,
        (false, [b':', ..]) => Name::OtherPseudo,
        (true, [first, ..]) if first >> 1 == CODED_COLON => Name::OtherPseudo,
        _ => Name::Regular,
    })
}

/// Reads a string. Also returns whether it is Huffman-coded.
fn string<'a>(block: &mut &'a [u8]) -> Option<(bool, &'a [u8])> {
    let is_coded = *block.first()? >= 0x80;
    let length = integer(block, 7)?;
    Some((is_coded, block.split_off(..length)?))
}

/// Reads an integer with a prefix of `bits` bits.
fn integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let max = (1 << bits) - 1;
    let mut value = usize::from(*block.split_off_first()?) & max;
    if value < max {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Writes an integer with a prefix of `bits` bits. The higher bits of its first byte are those of `first`.
pub(super) fn put_integer(first: u8, bits: u32, value: usize, output: &mut Vec<u8>) {
    let max: usize = (1 << bits) - 1;
    output.push(first & !(max as u8) | value.min(max) as u8);
    if let Some(mut rest) = value.checked_sub(max) {
        while rest >= 0x80 {
            output.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        output.push(rest as u8);
    }
}
