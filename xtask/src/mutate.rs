//! `cargo xtask mutate`. It is a program of its own, `xtask/mutate`, so that xtask does not wait for a Rust parser.

use crate::{Output, Verdict, XtaskError, cargo};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// The name of the package and of its binary.
const PROGRAM: &str = "xtask-mutate";

/// Run scenarios on a sample of mechanical mutants of the code that they test, and list the survivors
#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct Arguments {
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    arguments: Vec<OsString>,
}

/// Builds the program, and replaces this process with it.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let is_json = arguments.arguments.iter().any(|word| word == "--json");
    let options = ["--package", cargo::FEATURES, "--no-default-features"];
    let program = cargo::build_standalone(root, PROGRAM, PROGRAM, &options, Output::of(is_json))?;
    let error = Command::new(program).args(&arguments.arguments).exec();
    Err(XtaskError::io("start xtask-mutate")(error))
}
