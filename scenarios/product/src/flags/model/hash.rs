//! The hash functions of percentage rollouts, written from their specifications.

/// The seed with which Unleash chooses a variant.
pub(super) const UNLEASH_VARIANT_SEED: u32 = 86_028_157;

/// Computes MurmurHash3_x86_32 of the UTF-8 bytes.
pub(super) fn murmur3(text: &str, seed: u32) -> u32 {
    let mut hash = seed;
    for chunk in text.as_bytes().chunks(4) {
        let mut block = [0; 4];
        block[..chunk.len()].copy_from_slice(chunk);
        let block = u32::from_le_bytes(block).wrapping_mul(0xcc9e_2d51);
        hash ^= block.rotate_left(15).wrapping_mul(0x1b87_3593);
        if chunk.len() == 4 {
            hash = hash.rotate_left(13).wrapping_mul(5);
            hash = hash.wrapping_add(0xe654_6b64);
        }
    }

    hash ^= text.len() as u32;
    for (shift, factor) in [(16, 0x85eb_ca6b), (13, 0xc2b2_ae35), (16, 1)] {
        hash = (hash ^ (hash >> shift)).wrapping_mul(factor);
    }
    hash
}

/// Returns GrowthBook's hash of a unit, in ten-thousandths.
pub(super) fn growthbook(seed: &str, unit: &str, version: u64) -> u32 {
    if version == 1 {
        fnv1a(&format!("{unit}{seed}")) % 1_000 * 10
    } else {
        fnv1a(&fnv1a(&format!("{seed}{unit}")).to_string()) % 10_000
    }
}

fn fnv1a(text: &str) -> u32 {
    let mut hash = 2_166_136_261_u32;
    for unit in text.encode_utf16() {
        hash = (hash ^ u32::from(unit)).wrapping_mul(16_777_619);
    }
    hash
}
