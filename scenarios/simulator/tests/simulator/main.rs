//! Scenario files: their errors, their saved form, and runs of the program.
#![allow(
    clippy::disallowed_methods,
    reason = "the tests write files and start the program"
)]

mod effects;
mod files;
mod runs;
