//! The state machine's pure functions. The scenarios test its commands.

mod ach;
mod check;
mod files;
mod ids;
mod invariants;
