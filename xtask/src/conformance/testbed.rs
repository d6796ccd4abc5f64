//! Runs unmodified crates in the simulator, from the workspace `sim/testbed`.

use crate::{Verdict, XtaskError, cargo, succeeds};
use std::path::Path;

/// The workspace's directory.
pub(crate) const DIRECTORY: &str = "sim/testbed";

/// Runs the tests, and then prints the comparison of CPU time with turmoil.
pub fn run(root: &Path) -> Result<Verdict, XtaskError> {
    let run = |name: &str| succeeds(cargo::command(&root.join(DIRECTORY)).args([name, "--locked"]));
    Ok(Verdict::of(run("test")? && run("run")?))
}
