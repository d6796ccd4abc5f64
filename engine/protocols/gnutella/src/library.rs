//! A servent's shared files and their keyword index.

use crate::{
    Keywords, Sha1, hash,
    words::{Folded, stem},
};
use std::sync::Arc;

/// The maximum number of files in a library.
pub const MAX_FILES: usize = 200_000;
/// The maximum length of a file name, in bytes.
const MAX_NAME_BYTES: usize = 1_024;

/// One shared file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedFile {
    /// The file name, without directories. Queries match against its keywords.
    pub name: String,
    /// The file size in bytes.
    pub size: u64,
    /// The SHA-1 hash of the contents.
    pub sha1: Sha1,
}

/// A servent's shared files. The file index in hits and pushes is the file's position in the list.
///
/// Building a large library is slow, so a driver should do it outside the servent's task.
#[derive(Clone, Debug, Default)]
pub struct Library {
    files: Vec<Arc<SharedFile>>,
    /// One posting per word of each name, sorted. The low bits hold the file index; the high bits hold the key of the
    /// word's stem, or of the word itself if it has no stem.
    postings: Vec<u32>,
    /// The mask that selects the file index from a posting.
    index_mask: u32,
    /// The file indexes, sorted by SHA-1.
    by_sha1: Vec<u32>,
    kilobytes: u64,
}

/// Returns a hash whose high bits depend on every character. The QRP hash only XORs them and collides too often for an
/// index.
fn key(word: &str) -> u32 {
    word.bytes().fold(0, |key: u32, byte| {
        (key.rotate_left(5) ^ u32::from(byte)).wrapping_mul(0x9e37_79b1)
    })
}

/// Returns the number of postings that satisfy `is_before`, using an exponential search outwards from `guess`.
fn partition_near(sorted: &[u32], guess: usize, is_before: impl Fn(u32) -> bool) -> usize {
    let mut start = guess;
    let mut end = guess;
    let mut step = 8;
    while start > 0 && !is_before(sorted[start - 1]) {
        end = start;
        start = start.saturating_sub(step);
        step *= 4;
    }
    while end < sorted.len() && is_before(sorted[end]) {
        start = end;
        end = sorted.len().min(end + step);
        step *= 4;
    }
    start + sorted[start..end].partition_point(|posting| is_before(*posting))
}

fn fits_in_a_hit(file: &SharedFile) -> bool {
    file.name.len() <= MAX_NAME_BYTES && !file.name.contains('\0')
}

impl Library {
    /// Indexes the first [`MAX_FILES`] files. A file whose name contains a NUL byte or exceeds 1,024 bytes never
    /// matches.
    pub fn new(mut files: Vec<Arc<SharedFile>>) -> Library {
        files.truncate(MAX_FILES);
        files.shrink_to_fit();
        let index_mask = files.len().next_power_of_two() as u32 - 1;
        let mut postings = Vec::new();
        let mut by_sha1 = Vec::with_capacity(files.len());
        for (index, file) in (0..).zip(&files).filter(|(_, file)| fits_in_a_hit(file)) {
            let name = Folded::of_name(&file.name);
            postings.extend(
                name.words()
                    .map(|word| key(stem(word).unwrap_or(word)) & !index_mask | index),
            );
            by_sha1.push(index);
        }
        postings.sort_unstable();
        postings.dedup();
        postings.shrink_to_fit();
        by_sha1.sort_by_key(|index| files[*index as usize].sha1);
        let kilobytes = files
            .iter()
            .fold(0_u64, |sum, file| sum.saturating_add(file.size))
            >> 10;
        Library {
            files,
            postings,
            index_mask,
            by_sha1,
            kilobytes,
        }
    }

    /// Returns all files.
    pub fn files(&self) -> &[Arc<SharedFile>] {
        &self.files
    }

    /// Returns the index of a file with this hash.
    pub fn find(&self, sha1: Sha1) -> Option<u32> {
        let position = self
            .by_sha1
            .binary_search_by_key(&sha1, |index| self.files[*index as usize].sha1);
        position.ok().map(|position| self.by_sha1[position])
    }

    /// Returns the indexes of at most `limit` files that match a query.
    pub fn search(&self, keywords: &Keywords, limit: usize) -> Vec<u32> {
        if let Some(sha1) = keywords.sha1() {
            return Vec::from_iter(self.find(sha1));
        }
        // A query word matches either the stem of a word in the name or the whole word.
        let lists = |word| {
            [
                self.postings(word),
                stem(word).map_or(&[][..], |stem| self.postings(stem)),
            ]
        };
        let has_files = |lists: [&[u32]; 2]| lists.iter().any(|list| !list.is_empty());
        let lists = keywords
            .words()
            .map(lists)
            .map(|lists| has_files(lists).then_some(lists));
        let mut lists: Vec<_> = lists.collect::<Option<_>>().unwrap_or_default();
        lists.sort_by_key(|[first, other]| first.len() + other.len());
        let Some(([stems, whole_words], others)) = lists.split_first() else {
            return Vec::new();
        };
        let index = |posting: &u32| posting & self.index_mask;
        let has = |list: &[u32], target: u32| list.binary_search_by_key(&target, index).is_ok();
        let whole_words = whole_words
            .iter()
            .filter(|posting| !has(stems, index(posting)));
        let candidates = stems.iter().chain(whole_words).map(index);
        candidates
            .filter(|index| {
                others
                    .iter()
                    .all(|[first, other]| has(first, *index) || has(other, *index))
            })
            .filter(|index| keywords.matches(&self.files[*index as usize].name, None))
            .take(limit)
            .collect()
    }

    fn postings(&self, word: &str) -> &[u32] {
        let key = key(word) & !self.index_mask;
        // Keys are uniformly distributed, so interpolating the position avoids most cache misses of a binary search.
        let guess = ((u64::from(key) * self.postings.len() as u64) >> 32) as usize;
        let start = partition_near(&self.postings, guess, |posting| posting < key);
        let end = partition_near(&self.postings, start, |posting| {
            posting <= key | self.index_mask
        });
        &self.postings[start..end]
    }

    /// Returns the indexes of the searchable files.
    pub(crate) fn listed(&self) -> &[u32] {
        &self.by_sha1
    }

    pub(crate) fn kilobytes(&self) -> u32 {
        self.kilobytes.try_into().unwrap_or(u32::MAX)
    }

    /// Returns the deduplicated hashes for a QRP table.
    pub(crate) fn hashes(&self) -> Vec<u32> {
        let mut hashes = Vec::new();
        for file in self
            .by_sha1
            .iter()
            .map(|index| &self.files[*index as usize])
        {
            hashes.extend(Folded::of_name(&file.name).hashes());
            hashes.push(hash(&file.sha1.urn()));
        }
        hashes.sort_unstable();
        hashes.dedup();
        hashes
    }
}
