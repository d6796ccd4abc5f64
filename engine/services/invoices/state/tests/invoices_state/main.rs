//! The state machine's pure functions. The scenarios test its commands.

mod invariants;
mod references;
mod unknown_numbers;
