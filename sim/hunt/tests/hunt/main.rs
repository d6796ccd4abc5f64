//! Integration tests of the simulator for outside programs.

mod history;
mod maelstrom;
mod search;
