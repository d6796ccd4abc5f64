//! Compiles tests without optimisation, and the command line of `engine` with little. The crates under them stay optimised.
//!
//! The largest test compiles in a sixth of the time. Tests of protocols and most of storage are small and compute much, and stay optimised, too.
//!
//! Cargo cannot be told so: its profiles are for packages, and a package's tests are in it. It runs whatever `RUSTC_WRAPPER` names in
//! place of the compiler, and takes the results for those of the compiler.

use crate::XtaskError;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The variable with the program that Cargo runs in place of the compiler.
const WRAPPER: &str = "RUSTC_WRAPPER";
/// The variable that makes this program act as the compiler.
const IS_COMPILER: &str = "HOLDFAST_XTASK_IS_RUSTC";
const OPTIMISED: &str = "opt-level=3";
const PLAIN: &str = "opt-level=0";
const LIGHT: &str = "opt-level=1";
/// The first file of the command line, which only calls the node's library.
const COMMAND_LINE: &str = "engine/node/src/main.rs";
/// Folders whose tests stay optimised, from the workspace's root.
const COMPUTING: [&str; 4] = [
    "engine/protocols/",
    "engine/storage/log/",
    "engine/storage/segments/",
    "engine/storage/sqlite/",
];

/// Sets this program as the compiler wrapper of a `cargo` command, unless the user has one already.
pub fn set_up(cargo: &mut Command) -> Result<(), XtaskError> {
    if std::env::var_os(WRAPPER).is_none() {
        let this = std::env::current_exe().map_err(XtaskError::io("find this program"))?;
        cargo.env(WRAPPER, this).env(IS_COMPILER, "1");
    }
    Ok(())
}

/// Runs the compiler if Cargo wants that of this process. Returns only if it does not, or if there is no compiler.
pub fn run_as_compiler() {
    if std::env::var_os(IS_COMPILER).is_none() {
        return;
    }
    let mut arguments = std::env::args_os().skip(1);
    let Some(compiler) = arguments.next() else {
        return;
    };
    let mut command = Command::new(&compiler);
    command.args(without_optimisation(arguments.collect()));
    command.env_remove(IS_COMPILER);
    let error = command.exec();
    eprintln!("{}: {error}", compiler.display());
    std::process::exit(2);
}

/// The arguments of the compiler, changed if they are for a test or for the command line.
fn without_optimisation(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_test = arguments.iter().any(|argument| argument == "--test");
    let computes = |argument: &OsString| {
        let path = argument.to_string_lossy();
        COMPUTING.iter().any(|folder| path.starts_with(folder))
    };
    let level = if is_test && !arguments.iter().any(computes) {
        PLAIN
    } else if arguments.iter().any(|argument| argument == COMMAND_LINE) {
        LIGHT
    } else {
        return arguments;
    };
    let levels = arguments
        .iter_mut()
        .filter(|argument| *argument == OPTIMISED);
    levels.for_each(|argument| *argument = level.into());
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_and_the_command_line_are_optimised_less() {
        let words = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        let library = words("--crate-name a src/lib.rs --crate-type lib -C opt-level=3");
        assert_eq!(without_optimisation(library.clone()), library);
        let test = words("--crate-name a engine/node/tests/a.rs -C opt-level=3 --test");
        let plain = words("--crate-name a engine/node/tests/a.rs -C opt-level=0 --test");
        assert_eq!(without_optimisation(test), plain);
        let program = without_optimisation(words("engine/node/src/main.rs -C opt-level=3"));
        assert_eq!(program, words("engine/node/src/main.rs -C opt-level=1"));
        let computes = words("--crate-name a engine/protocols/a/tests/a.rs -C opt-level=3 --test");
        assert_eq!(without_optimisation(computes.clone()), computes);
    }
}
