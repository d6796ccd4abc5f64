//! The reasons that a change to a flag set is rejected.

use crate::definitions::MAX_SETS;
use serde::{Deserialize, Serialize};

/// The reason that a change to a flag set was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum FlagsError {
    /// The set's current version differs from the expected one.
    #[error("the flag set is now at version {0}")]
    OtherVersion(u64),
    /// There are too many sets.
    #[error("too many flag sets: the limit is {MAX_SETS}")]
    TooManySets,
    /// The file changes a flag that an experiment holds.
    #[error(
        "flag `{flag}` is in use by the running experiment `{holder}`: leave its rules and variants unchanged, or stop \
         the experiment"
    )]
    Locked {
        /// The flag.
        flag: String,
        /// The experiment.
        holder: String,
    },
    /// The file contains the rule of an experiment that has ended.
    #[error(
        "flag `{flag}` contains the rule of experiment `{holder}`, which has ended: use a version from before or after \
         the experiment"
    )]
    Ended {
        /// The flag.
        flag: String,
        /// The experiment.
        holder: String,
    },
}
