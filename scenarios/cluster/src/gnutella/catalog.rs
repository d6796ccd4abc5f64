//! Generates the files, each node's shared library, and the queries.
//!
//! The distributions follow measurements of the real network (Saroiu, Gummadi and Gribble 2002; Zhao, Stutzbach and
//! Rejaie 2006):
//! - A quarter of the nodes share nothing, three quarters at most 100 files, and 7 % more than 1,000.
//! - The popularity of titles follows Zipf's law with exponent 0.8, in both libraries and queries.
//! - The words in names follow Zipf's law with exponent 1, and rare words are longer.

use holdfast_gnutella::{Library, Sha1, SharedFile};
use holdfast_sim::draw::{Domain, SeededRng};
use std::sync::Arc;

/// The number of titles in the catalog per network node.
const TITLES_A_NODE: u64 = 60;
/// The number of titles per author.
const TITLES_AN_AUTHOR: u64 = 12;
const VOCABULARY: u64 = 200_000;
const EXTENSIONS: [&str; 5] = ["ogg", "ogg", "ogg", "pdf", "webm"];

/// Returns the word of this rank: two syllables for the first 4,900, and three for the others.
fn word(rank: u64) -> String {
    const CONSONANTS: &[u8] = b"bdfghklmnprstv";
    const VOWELS: &[u8] = b"aeiou";
    let mut rest = rank;
    let mut word = String::new();
    while rest > 0 || word.len() < 4 {
        word.extend(
            [
                CONSONANTS[(rest % 14) as usize],
                VOWELS[(rest / 14 % 5) as usize],
            ]
            .map(char::from),
        );
        rest /= 70;
    }
    word
}

/// All titles. Each is created on first use, and all nodes that hold it share one description.
pub(crate) struct Catalog {
    seed: u64,
    titles: Vec<Option<Arc<SharedFile>>>,
    /// The maximum number of files per node.
    max_files: u64,
}

impl Catalog {
    pub fn new(seed: u64, nodes: u32, max_files: u64) -> Catalog {
        Catalog {
            seed,
            titles: vec![None; (u64::from(nodes) * TITLES_A_NODE) as usize],
            max_files,
        }
    }

    fn draw_title(&mut self, rng: &mut SeededRng) -> Arc<SharedFile> {
        // The fifth power of a uniform random value follows Zipf's law with exponent 0.8.
        let even = rng.unit();
        let rank = (even * even * even * even * even * self.titles.len() as f64) as u64;
        let seed = self.seed;
        self.titles[rank as usize]
            .get_or_insert_with(|| Arc::new(title(seed, rank)))
            .clone()
    }

    /// Generates one node's files at random.
    pub fn library(&mut self, rng: &mut SeededRng) -> Library {
        let count = match rng.range(0, 100) {
            0..25 => 0,
            25..75 => rng.magnitude(5, 100),
            75..93 => rng.magnitude(100, 1_000),
            _ => rng.magnitude(1_000, 4_000),
        };
        let mut files: Vec<_> = (0..count.min(self.max_files))
            .map(|_| self.draw_title(rng))
            .collect();
        files.sort_unstable_by_key(|file| file.sha1);
        files.dedup_by_key(|file| file.sha1);
        Library::new(files)
    }

    /// Generates a query: one to three words of a random title, possibly one that no node shares.
    pub fn query(&mut self, rng: &mut SeededRng) -> String {
        let title = self.draw_title(rng);
        let mut words: Vec<&str> = title
            .name
            .split([' ', '-', '.'])
            .filter(|word| !word.is_empty())
            .collect();
        words.pop();
        rng.shuffle(&mut words);
        words.truncate(*rng.pick(&[1, 2, 2, 3, 3]));
        words.join(" ")
    }
}

/// Returns a title: two words for its author, and one to four of its own.
fn title(seed: u64, rank: u64) -> SharedFile {
    let mut author = SeededRng::new(seed, Domain::Scenario, rank / TITLES_AN_AUTHOR * 2);
    let mut own = SeededRng::new(seed, Domain::Scenario, rank * 2 + 1);
    let words = |rng: &mut SeededRng, count| {
        let words: Vec<String> = (0..count)
            .map(|_| word(rng.magnitude(1, VOCABULARY)))
            .collect();
        words.join(" ")
    };
    let count = own.range(1, 5);
    let name = format!(
        "{} - {}.{}",
        words(&mut author, 2),
        words(&mut own, count),
        own.pick(&EXTENSIONS)
    );
    let sha1 = Sha1(std::array::from_fn(|_| own.bits() as u8));
    SharedFile {
        name,
        size: own.magnitude(1 << 16, 1 << 33),
        sha1,
    }
}
