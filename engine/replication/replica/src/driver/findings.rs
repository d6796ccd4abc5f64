//! Problems with a replica's data that are reported without stopping it.

use holdfast_raft::Index;
use std::sync::{Mutex, OnceLock, atomic::AtomicBool};

/// The findings about a replica's data that do not stop it.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The first corruption that was found.
    pub corruption: OnceLock<String>,
    pub is_contradicted: AtomicBool,
    /// The index of the last comparison, if no majority has this replica's state.
    pub split_at: Mutex<Option<Index>>,
}

impl Findings {
    pub fn note_corruption(&self, description: impl ToString) {
        self.corruption.get_or_init(|| description.to_string());
    }
}
