//! Tells which row groups may have a value of a text key, without reading them.
//!
//! Zone maps cannot, because random keys such as UUIDs span nearly their whole range in every row group.

use holdfast_sql::{Array, Value};
use xxhash_rust::xxh3::xxh3_64;

/// The sorted 32-bit hashes of the strings in a column chunk. For 65,536 rows, one lookup in 65,536 is a false positive, so
/// unlike with a Bloom filter, a statement with a thousand keys still skips nearly all row groups.
#[derive(Debug)]
pub(crate) struct Fingerprints(Box<[u32]>);

impl Fingerprints {
    pub fn of(array: &Array) -> Fingerprints {
        let Array::Text(texts) = array else {
            unreachable!("only text columns have fingerprints");
        };
        let mut hashes = Vec::from_iter(texts.non_null_values_iter().map(fingerprint));
        hashes.sort_unstable();
        hashes.dedup();
        Fingerprints(hashes.into())
    }

    pub fn may_contain(&self, value: &Value) -> bool {
        self.0.binary_search(&fingerprint(value.bytes())).is_ok()
    }
}

fn fingerprint(text: &[u8]) -> u32 {
    xxh3_64(text) as u32
}
