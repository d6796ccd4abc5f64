//! `cargo xtask check`: checks the consistency of a history recorded from any system.

use crate::{Output, Verdict, XtaskError, cargo};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Check a history of client operations for linearizability or serializability
///
/// The file has one event per line, in JSON or EDN, as written by Jepsen and Maelstrom. `-` reads standard input.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Registers:     {\"process\": 0, \"type\": \"invoke\", \"f\": \"write\", \"value\": 3}
               {\"process\": 0, \"type\": \"ok\", \"f\": \"write\", \"value\": 3}
               `f` is read, write or cas (with value [from, to]); with several registers, each value is [key, value]
Transactions:  {\"process\": 1, \"type\": \"invoke\", \"f\": \"txn\", \"value\": [[\"append\", \"x\", 1], [\"r\", \"y\", null]]}
               {\"process\": 1, \"type\": \"ok\", \"f\": \"txn\", \"value\": [[\"append\", \"x\", 1], [\"r\", \"y\", [4]]]}
               operations are r, append (to a list) and w
A call completes with ok, fail (it did not take effect), or info (the outcome is unknown).

Levels, strongest first: linearizable (or strict-serializable), sessions, serializable, snapshot-isolation,
read-committed. Exits with code 1 if the history violates the expected level."
)]
pub struct Arguments {
    /// The history file
    pub file: PathBuf,
    /// The consistency level that the history must satisfy
    #[arg(long, value_name = "LEVEL", default_value = "linearizable")]
    pub expect: String,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let checker =
        cargo::build_standalone(root, "holdfast-hunt", "check-history", &[], Output::Text)?;
    let status = Command::new(checker)
        .arg(&arguments.file)
        .arg(&arguments.expect)
        .status()
        .map_err(XtaskError::io("start the checker"))?;
    match status.code() {
        Some(0) => Ok(Verdict::Passed),
        Some(1) => Ok(Verdict::Failed),
        // The checker has already printed the reason.
        _ => Err(XtaskError::Usage("the history could not be checked".into())),
    }
}
