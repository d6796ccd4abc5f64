use serde::{Deserialize, Serialize};

/// A planted bug. Each has caused data loss in a real database. Has an effect only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mutant {
    /// D1: treats a torn tail as an error, so a power failure during a write keeps the node from restarting.
    TornTailIsFatal,
    /// D2: treats corruption in synced records as a torn tail, and drops acknowledged records.
    MiddleDamageIsTail,
    /// D3: leaves a torn tail in place, so records appended after it are unreachable at the next start.
    KeepTornTail,
    /// D4: accepts an all-zero header as an empty record.
    ZeroRecordValid,
    /// D5: rereads the padding before a record after reading the record, which evicts the record from the buffer before
    /// it is used.
    PaddingReadLast,
    /// R4: writes a register's value in place in two halves, each with its own checksum and sync, so a power failure
    /// between them mixes old and new data. The first half is the first eight bytes.
    SplitRegisterWrite,
}
