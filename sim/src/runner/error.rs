//! The error of a search.

use super::divergence::Divergence;

/// The reason that a plan has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The process of a run could not be started, or its files could not be written or read.
    #[error("cannot run the simulation in a child process: {0}")]
    Io(#[from] std::io::Error),
    /// The process of a run crashed or timed out.
    #[error("seed {seed} did not finish: {reason}")]
    Unfinished {
        /// The seed of the run.
        seed: u64,
        /// The exit status and the last output of the process.
        reason: String,
    },
    /// All runs passed, but without the faults that they should have had. There is one line for each.
    #[error("the test passed, but has not tested what it describes:\n  {}", .0.join("\n  "))]
    NoEffect(Vec<String>),
    /// Two runs of one plan differ.
    #[error("{0}")]
    Diverged(Divergence),
}
