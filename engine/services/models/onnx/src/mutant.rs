/// A bug that is planted to measure the simulator. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A forest with two classes and one score gives every row the first label.
    BinaryForestLabelledZero,
    /// A tree tests `<` where the file says `<=`.
    StrictSplit,
    /// Forests and matrix products add in another order when a batch has several rows.
    SumDependsOnBatch,
}
