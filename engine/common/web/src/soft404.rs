//! Detection of soft 404s: "not found" pages served with a success status.
//!
//! A host serves soft 404s if it returns 200 for a random, nonexistent path. That response is compared with the host's
//! other pages by a [`Fingerprint`] of the words: Charikar's 64-bit simhash ("Similarity Estimation Techniques from
//! Rounding Algorithms", 2002) over three-word shingles. As in Manku, Jain and Das Sarma ("Detecting Near-Duplicates
//! for Web Crawling", 2007), a difference of up to three bits is a near-duplicate. Words from the page's own URL, and
//! words with digits (times, request ids), are excluded because they vary between equivalent responses.

use fnv::FnvHasher;
use serde::{Deserialize, Serialize};
use std::{fmt, hash::Hasher};
use url::Url;

/// The maximum distance between the fingerprints of near-duplicate pages.
pub const NEAR_BITS: u32 = 3;
/// The minimum number of words for a reliable near-duplicate comparison.
pub const MIN_WORDS: u32 = 10;

const SHINGLE_WORDS: usize = 3;
/// The maximum number of words from a page's own URL that are excluded.
const OWN_WORDS: usize = 32;

/// A similarity hash of the visible words of a page.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// The simhash. Similar pages differ in few bits.
    pub simhash: u64,
    /// The number of words.
    pub words: u32,
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}/{}", self.simhash, self.words)
    }
}

impl Fingerprint {
    /// Computes the fingerprint of text fetched from `document`.
    pub fn of(text: &str, document: &Url) -> Fingerprint {
        let mut shingles = Shingles::new(document);
        shingles.push(text);
        shingles.finish()
    }

    /// Returns the Hamming distance between two fingerprints: 0 for the same words, about 32 for unrelated ones.
    pub fn distance(self, other: Fingerprint) -> u32 {
        (self.simhash ^ other.simhash).count_ones()
    }

    /// Returns whether two pages are near-duplicates: they have enough words, similar word counts and close
    /// fingerprints. Short pages match only if their fingerprints are identical.
    pub fn is_near(self, other: Fingerprint) -> bool {
        if self == other {
            return self.words > 0;
        }
        let fewer = self.words.min(other.words);
        let more = self.words.max(other.words);
        fewer >= MIN_WORDS && more - fewer <= more / 10 && self.distance(other) <= NEAR_BITS
    }
}

/// An incremental fingerprint builder. A chunk boundary ends a word.
#[derive(Clone, Debug)]
pub(crate) struct Shingles {
    /// For each bit, the number of shingles with it set minus the number with it clear.
    weights: [i32; 64],
    /// Counts the bits of the latest shingles, eight at a time: byte `n` of lane `k` counts bit `8 n + k`.
    lanes: [u64; 8],
    in_lanes: u8,
    /// The hashes of the most recent words, newest last.
    last: [u64; SHINGLE_WORDS],
    words: u32,
    /// The hashes of the words of the page's own URL.
    own: Vec<u64>,
}

impl Shingles {
    pub fn new(document: &Url) -> Self {
        let own = words(crate::urls::path_and_query(document))
            .map(hash)
            .take(OWN_WORDS);
        Shingles {
            weights: [0; 64],
            lanes: [0; 8],
            in_lanes: 0,
            last: [0; SHINGLE_WORDS],
            words: 0,
            own: own.collect(),
        }
    }

    pub fn push(&mut self, text: &str) {
        for word in words(text) {
            let hash = hash(word);
            if !self.own.contains(&hash) && !word.bytes().any(|byte| byte.is_ascii_digit()) {
                self.push_word(hash);
            }
        }
    }

    fn push_word(&mut self, hash: u64) {
        self.words = self.words.saturating_add(1);
        self.last.rotate_left(1);
        self.last[SHINGLE_WORDS - 1] = hash;
        if self.words as usize >= SHINGLE_WORDS {
            self.weigh();
        }
    }

    fn weigh(&mut self) {
        let mut shingle = 0_u64;
        for word in self.last {
            shingle = mix(shingle ^ word);
        }
        for (shift, lane) in self.lanes.iter_mut().enumerate() {
            *lane = lane.wrapping_add(shingle >> shift & 0x0101_0101_0101_0101);
        }
        self.in_lanes += 1;
        if self.in_lanes == u8::MAX {
            self.empty_lanes();
        }
    }

    fn empty_lanes(&mut self) {
        let lanes = std::mem::take(&mut self.lanes);
        let shingles = std::mem::take(&mut self.in_lanes);
        for (bit, weight) in self.weights.iter_mut().enumerate() {
            let ones = lanes[bit % 8].to_le_bytes()[bit / 8];
            *weight = weight.saturating_add(2 * i32::from(ones) - i32::from(shingles));
        }
    }

    pub fn finish(mut self) -> Fingerprint {
        if self.words > 0 && (self.words as usize) < SHINGLE_WORDS {
            self.weigh();
        }
        self.empty_lanes();
        let mut simhash = 0;
        for (bit, weight) in self.weights.iter().enumerate() {
            simhash |= u64::from(*weight > 0) << bit;
        }
        Fingerprint {
            simhash,
            words: self.words,
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
}

/// Returns the FNV-1a hash of a lower-cased word, so that `NOT FOUND` equals `Not found`. It must never change, because
/// fingerprints are persisted.
fn hash(word: &str) -> u64 {
    let mut hash = FnvHasher::default();
    for byte in word.bytes() {
        hash.write(&[byte.to_ascii_lowercase()]);
    }
    hash.finish()
}

/// Applies the MurmurHash3 finalizer, so that every output bit depends on every input bit.
fn mix(mut hash: u64) -> u64 {
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ hash >> 33
}

/// Returns whether a title indicates a missing page. Only titles with little other text match, so an article about 404
/// pages does not.
pub fn is_not_found_title(title: &str) -> bool {
    const PHRASES: [&str; 12] = [
        "404",
        "error 404",
        "404 error",
        "http 404",
        "404 not found",
        "not found",
        "page not found",
        "404 page not found",
        "seite nicht gefunden",
        "page non trouv\u{e9}e",
        "p\u{e1}gina no encontrada",
        "pagina non trovata",
    ];
    // In "Page not found | Example" and "Example - 404", only one part has the phrase.
    title
        .split(['|', '\u{2013}', '\u{2014}', '\u{b7}', ':'])
        .flat_map(|part| part.split(" - "))
        .any(|part| {
            let words = part
                .split(|c: char| !c.is_alphanumeric())
                .filter(|word| !word.is_empty());
            let part = words.collect::<Vec<_>>().join(" ").to_lowercase();
            PHRASES.contains(&part.as_str())
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(path: &str, text: &str) -> Fingerprint {
        Fingerprint::of(text, &Url::parse("https://h").unwrap().join(path).unwrap())
    }

    /// By FNV's published test vectors; fingerprints are kept.
    #[test]
    fn word_hashes_match_fnv_test_vectors() {
        assert_eq!(hash("a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(hash("FooBar"), 0x8594_4171_f739_67e8);
    }

    /// The lanes hold 255 shingles, so the lengths lie around its multiples. A repeated word fills them to the brim.
    #[test]
    fn packed_counter_simhash_matches_the_naive_implementation() {
        let document = Url::parse("https://h").unwrap();
        for count in [1, 254, 255, 256, 510, 511, 3000] {
            for different in [1, 7, u64::MAX] {
                let words: Vec<u64> = (0..count + SHINGLE_WORDS as u64 - 1)
                    .map(|n| mix(1 + n % different))
                    .collect();
                let shingle = |words: &[u64]| words.iter().fold(0, |sum, word| mix(sum ^ word));
                let ones = |bit: &u32| {
                    words
                        .windows(SHINGLE_WORDS)
                        .map(|words| shingle(words) >> bit & 1)
                        .sum::<u64>()
                };
                let expected: u64 = (0..64)
                    .filter(|bit| 2 * ones(bit) > count)
                    .map(|bit| 1 << bit)
                    .sum();
                let mut shingles = Shingles::new(&document);
                words.iter().for_each(|word| shingles.push_word(*word));
                assert_eq!(
                    shingles.finish().simhash,
                    expected,
                    "{count} shingles of {different} words"
                );
            }
        }
    }

    fn not_found(path: &str, request: &str) -> Fingerprint {
        let text = format!(
            "Sorry, the page {path} that you were looking for could not be found on this server. \
             Please check the address, or go back to the start page and search for it there. Request {request}."
        );
        of(path, &text)
    }

    #[test]
    fn similar_pages_have_near_fingerprints() {
        let bogus = not_found("/a8f3e1/nothing-here", "4711");
        assert!(bogus.words > MIN_WORDS);
        assert_eq!(bogus.distance(bogus), 0);
        assert!(bogus.is_near(not_found("/old/products/rose.html", "a0815b")));
        let other = of(
            "/roses",
            "Roses need sun and water. Cut them in spring, when the forsythia blooms, and feed them well. \
             Do not cut more than a third of the plant, or it will take a year to recover from the loss.",
        );
        assert!(!bogus.is_near(other) && bogus.distance(other) > 10);
    }

    #[test]
    fn short_pages_match_only_with_identical_words() {
        assert!(of("/", "Not found").is_near(of("/", "NOT  FOUND!")));
        assert!(!of("/", "Not found").is_near(of("/", "Hello world")));
        assert!(!of("/", "").is_near(of("/", "")));
    }

    #[test]
    fn fingerprints_do_not_change() {
        // They are stored: a change here makes all that were stored useless.
        let fox = of("/a", "The quick brown fox");
        assert_eq!(format!("{fox:?}"), "404138801c100a05/4");
    }

    #[test]
    fn not_found_titles_are_detected_but_incidental_mentions_are_not() {
        for title in [
            "404",
            "Page not found",
            "404 - Page Not Found | Example",
            "Example: Error 404",
            "Not Found!",
        ] {
            assert!(is_not_found_title(title), "{title}");
        }
        for title in [
            "How to design a 404 page",
            "Peugeot 404 - Wikipedia article",
            "Lost and found",
            "",
            "4040",
        ] {
            assert!(!is_not_found_title(title), "{title}");
        }
    }
}
