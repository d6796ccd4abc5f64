/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A lagging node's rooms miss updates that were merged in the meantime.
    MergedNotTold,
}
