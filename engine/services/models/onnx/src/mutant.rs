/// A planted bug for testing the simulator. Has an effect only if debug assertions are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A forest with two classes and one score gives every row the first label.
    BinaryForestLabelledZero,
    /// A tree tests `<` where the file specifies `<=`.
    StrictSplit,
    /// Forests and matrix products sum in a different order when a batch has several rows.
    SumDependsOnBatch,
}
