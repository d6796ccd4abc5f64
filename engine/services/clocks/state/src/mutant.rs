/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A key's write numbers restart after it is deleted, so an old context covers new values.
    NumbersBeginAnew,
}
