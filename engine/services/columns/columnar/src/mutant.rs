/// A planted bug. It exists only in builds with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Zone maps leave NaN out, although it is the largest number.
    ZoneWithoutNan,
    /// The upper bound of long texts is cut off and not raised.
    ZoneCutShort,
    /// Zone maps do not say that there are nulls.
    ZoneWithoutNulls,
    /// A merge drops deleted rows that earlier versions still have.
    HistoryMergedAway,
    /// A merge forgets all deletions in its parts, also those that came while it ran.
    DeleteLostInMerge,
    /// Rows in memory are not written when the store is saved.
    BufferNotSaved,
    /// Idempotency keys are not saved.
    KeysNotSaved,
    /// A piece of an upload that comes again is added again.
    PieceTakenTwice,
    /// The steps of a transaction before one that fails stay.
    HalfCommitted,
    /// Two transactions may delete the same row.
    ConflictIgnored,
    /// Files are removed while a query reads them.
    ReadersIgnored,
    /// A new column gets the id of one that was dropped.
    ColumnIdReused,
    /// A transaction's deletions of its own rows keep the numbers that these had in its draft.
    OwnRowsNotRenumbered,
    /// A node answers from what it has, without asking the cluster.
    StaleRead,
}

impl Mutant {
    /// All of them.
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

    /// True if this bug is the one that was planted.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
