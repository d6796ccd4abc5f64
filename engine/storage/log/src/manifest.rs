//! The log's manifest: a register that records where the log begins, which data must exist, and any truncation in
//! progress.

use crate::{
    LogError, Register, RegisterOptions,
    format::{u32_at, u64_at},
};
use holdfast_host::Disk;
use std::path::Path;

pub(crate) const NAME: &str = "manifest";
const BYTES: usize = 40;

/// A truncation that removes all records from `from` onwards and starts a new segment there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cut {
    pub from: u64,
    /// The checksum of the record before `from`, or zero if there is none.
    pub chain: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ManifestState {
    /// The first position of the first segment. Segments below it are obsolete.
    pub floor: u64,
    /// First position of the newest segment that is known to be durable.
    pub required: u64,
    /// All positions below this are durable.
    pub durable_next: u64,
    /// A truncation that may be incomplete. The next open redoes it.
    pub cut: Option<Cut>,
}

impl ManifestState {
    fn encode(&self) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        bytes[..8].copy_from_slice(&self.floor.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.required.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.durable_next.to_le_bytes());
        if let Some(cut) = self.cut {
            bytes[24..32].copy_from_slice(&cut.from.to_le_bytes());
            bytes[32..36].copy_from_slice(&cut.chain.to_le_bytes());
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, LogError> {
        if bytes.len() != BYTES {
            return Err(LogError::Inconsistent("invalid length"));
        }
        // Zero is never a valid position, so it encodes the absence of a truncation.
        let cut = Some(Cut {
            from: u64_at(bytes, 24),
            chain: u32_at(bytes, 32),
        })
        .filter(|cut| cut.from != 0);
        let state = ManifestState {
            floor: u64_at(bytes, 0),
            required: u64_at(bytes, 8),
            durable_next: u64_at(bytes, 16),
            cut,
        };
        let in_order = state.floor >= 1
            && state.required >= state.floor
            && state.durable_next >= state.required
            && cut.is_none_or(|cut| cut.from >= state.floor);
        if !in_order {
            return Err(LogError::Inconsistent("invalid bounds"));
        }
        Ok(state)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Manifest {
    register: Register,
}

impl Manifest {
    /// Opens the manifest. The returned state is `None` if none has been written yet.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        identity: u64,
    ) -> Result<(Self, Option<ManifestState>), LogError> {
        let options = RegisterOptions { identity };
        let (mut register, value) = Register::open(disk, &directory.join(NAME), options)?;
        match value.map(|bytes| ManifestState::decode(&bytes)).transpose() {
            Ok(state) => Ok((Manifest { register }, state)),
            Err(error) => {
                register.close(disk);
                Err(error)
            }
        }
    }

    /// Reads the state without changing anything.
    pub fn peek(
        disk: &mut dyn Disk,
        directory: &Path,
        identity: u64,
    ) -> Result<Option<ManifestState>, LogError> {
        let options = RegisterOptions { identity };
        let value = Register::peek(disk, &directory.join(NAME), options)?;
        value.map(|bytes| ManifestState::decode(&bytes)).transpose()
    }

    /// Writes the state durably.
    pub fn write(&mut self, disk: &mut dyn Disk, state: &ManifestState) -> Result<(), LogError> {
        assert!(state.floor >= 1 && state.required >= state.floor);
        assert!(state.durable_next >= state.required);
        assert!(state.cut.is_none_or(|cut| cut.from >= state.floor));
        Ok(self.register.write(disk, &state.encode())?)
    }

    pub fn close(&mut self, disk: &mut dyn Disk) {
        self.register.close(disk);
    }
}
