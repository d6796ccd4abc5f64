//! A fast hash that is the same on every machine and in every run.

/// Arbitrary odd constants, taken from the digits of pi.
const KEYS: [u64; 4] = [
    0x243f_6a88_85a3_08d3,
    0x1319_8a2e_0370_7345,
    0xa409_3822_299f_31d1,
    0x082e_fa98_ec4e_6c89,
];

/// Mixes two numbers by XORing the halves of their 128-bit product.
#[inline(always)]
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

/// Hashes a key.
#[inline(always)]
pub(crate) fn hash(key: u128) -> u64 {
    fold(key as u64 ^ KEYS[0], (key >> 64) as u64 ^ KEYS[1])
}

/// An order-dependent hash of records. It detects accidental errors but is not collision-resistant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Digest(pub(crate) u64);

impl Digest {
    /// Adds a record, whose length must be a multiple of 32 bytes.
    #[inline]
    pub(crate) fn add(&mut self, record: &[u8]) {
        // Two lanes, merged only at the end, let the CPU overlap the hashing of consecutive records.
        let mut left = KEYS[2];
        let mut right = KEYS[3];
        let (blocks, rest) = record.as_chunks::<32>();
        debug_assert!(rest.is_empty(), "records are multiples of 32 bytes");
        for block in blocks {
            let (words, _) = block.as_chunks::<8>();
            let number = |index: usize| u64::from_le_bytes(words[index]);
            left = fold(number(0) ^ KEYS[0], number(1) ^ left);
            right = fold(number(2) ^ KEYS[1], number(3) ^ right);
        }
        self.add_number(left ^ right.rotate_left(32));
    }

    /// Adds a 128-bit number.
    #[inline(always)]
    pub(crate) fn add_long(&mut self, number: u128) {
        self.0 = fold(
            self.0 ^ KEYS[0] ^ number as u64,
            KEYS[1] ^ (number >> 64) as u64,
        )
        .wrapping_add(self.0);
    }

    /// Adds a number.
    #[inline]
    pub(crate) fn add_number(&mut self, number: u64) {
        self.0 = fold(self.0 ^ KEYS[2], number ^ KEYS[3]).wrapping_add(number);
    }
}
