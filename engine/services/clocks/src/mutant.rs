/// A bug that the simulator plants, to find out whether it would find it. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The numbers of a key's writes begin anew when it was deleted, so that an old context covers new values.
    NumbersBeginAnew,
}
