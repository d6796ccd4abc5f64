//! The traits that a service implements to be replicated.
//!
//! A [`StateMachine`] lives in memory, and may keep older data in [`StateFiles`]. A [`DiskMachine`] is durable on its own,
//! and is fed by the same log. [`SegmentMachine`] is the common implementation of one that consists of immutable segments.

mod disk;
mod error;
pub(crate) mod files;
pub(crate) mod memory;
mod segment_files;
mod segments;

pub use disk::{
    DiskAccess, DiskCommand, DiskMachine, DiskMachineError, KnownParts, PinnedFile, PinnedPart,
    SharedFiles,
};
pub use error::CorruptSnapshot;
pub use files::{ReadError, SnapshotSource, StateFiles, state_directory};
pub use memory::{Command, FIRST_MACHINE, StateMachine};
pub use segment_files::SegmentFiles;
pub use segments::SegmentMachine;
