/// A planted bug. It exists only in builds with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Zone maps omit NaN, although it sorts above all other numbers.
    ZoneWithoutNan,
    /// The upper bound of long text values is truncated but not rounded up.
    ZoneCutShort,
    /// Zone maps do not record the presence of nulls.
    ZoneWithoutNulls,
    /// A merge drops deleted rows that are still visible in earlier versions.
    HistoryMergedAway,
    /// A merge clears all deletions in its parts, including those committed while it ran.
    DeleteLostInMerge,
    /// Buffered rows are not flushed when the store is saved.
    BufferNotSaved,
    /// Idempotency keys are not saved.
    KeysNotSaved,
    /// A duplicate upload chunk is appended again.
    PieceTakenTwice,
    /// The steps before a failed step of a transaction are not rolled back.
    HalfCommitted,
    /// Two transactions may delete the same row.
    ConflictIgnored,
    /// Files are removed while a query reads them.
    ReadersIgnored,
    /// A new column reuses the id of a dropped column.
    ColumnIdReused,
    /// When a transaction deletes rows that it inserted, the row ids from its draft are not renumbered.
    OwnRowsNotRenumbered,
    /// A node serves reads from its local state without checking that it is up to date.
    StaleRead,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 14] = {
        use Mutant::*;
        [
            ZoneWithoutNan,
            ZoneCutShort,
            ZoneWithoutNulls,
            HistoryMergedAway,
            DeleteLostInMerge,
            BufferNotSaved,
            KeysNotSaved,
            PieceTakenTwice,
            HalfCommitted,
            ConflictIgnored,
            ReadersIgnored,
            ColumnIdReused,
            OwnRowsNotRenumbered,
            StaleRead,
        ]
    };

    /// Returns whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
