//! Tests of the history checker, and of the runner of Maelstrom's workloads.

mod history;
mod maelstrom;
