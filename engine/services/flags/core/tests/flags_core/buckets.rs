//! Tests of hashing and bucketing.

use holdfast_flags::bucket::{Algorithm, Murmur3, Salted};

/// Values of the reference implementation.
#[test]
fn hashes_match_murmur3_reference_values() {
    for (text, hash) in [
        ("", 0),
        ("a", 0x3c25_69b2),
        ("abc", 0xb3dd_93fa),
        ("abcd", 0x43ed_676a),
        ("Hello, world!", 0xc036_3e43),
        ("The quick brown fox jumps over the lazy dog", 0x2e4f_f723),
        ("Jos\u{e9}", 3_422_137_460),
    ] {
        for cut in (0..=text.len()).filter(|cut| text.is_char_boundary(*cut)) {
            let (salt, unit) = text.split_at(cut);
            let mut salted = Murmur3::new(0);
            salted.write(salt.as_bytes());
            assert_eq!(salted.of(unit), hash, "{salt}|{unit}");
        }
    }
}

#[test]
fn buckets_cover_the_full_range() {
    use Algorithm::{GrowthBook, Murmur3, Unleash, UnleashVariants};
    for algorithm in [Murmur3, Unleash, UnleashVariants, GrowthBook] {
        let salted = Salted::new(algorithm, "banner");
        let mut counts = [0; 10];
        for unit in 0..10_000 {
            counts[salted.bucket(&unit.to_string(), 10) as usize] += 1;
        }
        let is_even = counts.iter().all(|count| (850..1_150).contains(count));
        assert!(is_even, "{algorithm:?}: {counts:?}");
        assert!(salted.bucket("a", i32::MAX as u32) < i32::MAX as u32);
        assert_eq!(salted.bucket("a", 1), 0);
    }
}
