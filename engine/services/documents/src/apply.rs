//! Applies a request's changes to a document in memory.

use crate::{
    DocumentsError,
    command::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES},
    problem::to_problem,
};
use holdfast_api::Problem;
use holdfast_crdt::{Document, Edit};
use holdfast_host::Host;
use rand_chacha::rand_core::Rng;
use ring::digest::{Context, SHA256};

/// An author id is replaced beyond this clock value, so that no change overflows the clock's 32 bits.
pub(crate) const MAX_CLOCK: u32 = u32::MAX / 2;

/// A request's changes.
pub(crate) struct Changes {
    pub make: Box<MakeChanges>,
    /// Whether they only remove content. They are then accepted at any limit, although a removal from a set or a tree is
    /// recorded in a small entry.
    pub only_remove: bool,
}

type MakeChanges = dyn Fn(&mut Edit<'_>) -> Result<(), Problem> + Send + Sync;

/// Generates a new random author id.
pub(crate) fn new_author(host: &Host) -> u64 {
    host.rng("document").next_u64() >> 11
}

/// Derives a node's author id in one document. With one id for all, its edits of two documents would have the same ids,
/// and merging a copy back into its original would corrupt both.
pub(crate) fn author_in(document: &str, seed: u64) -> u64 {
    let mut hash = Context::new(&SHA256);
    hash.update(&seed.to_le_bytes());
    hash.update(document.as_bytes());
    let bytes = hash.finish().as_ref().first_chunk().copied();
    u64::from_le_bytes(bytes.expect("a digest has 32 bytes")) >> 11
}

/// Applies the changes. Returns their update, if they have an effect.
pub(crate) fn apply(
    document: &mut Document,
    author: u64,
    changes: &Changes,
) -> Result<Option<Vec<u8>>, Problem> {
    let size = document.size();
    let mut edit = document.edit(author);
    (changes.make)(&mut edit)?;
    let Some(update) = edit.finish() else {
        return Ok(None);
    };

    let has_grown = !changes.only_remove && document.size() > size;
    if has_grown && document.encodes_to_more_than(MAX_DOCUMENT_BYTES) {
        return Err(to_problem(DocumentsError::TooLarge));
    }
    if update.len() > MAX_UPDATE_BYTES {
        let detail = format!(
            "the edit takes {} bytes, but the limit is {MAX_UPDATE_BYTES}",
            update.len()
        );
        return Err(Problem::new(holdfast_api::ProblemKind::TooLarge, detail));
    }
    Ok(Some(update))
}
