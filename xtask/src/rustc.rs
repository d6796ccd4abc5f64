//! Compiles tests without optimisation for `cargo xtask test`. The crates under test stay optimised.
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

/// The arguments of the compiler, changed if they are for a test.
fn without_optimisation(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_test = arguments.iter().any(|argument| argument == "--test");
    let computes = |argument: &OsString| {
        let path = argument.to_string_lossy();
        COMPUTING.iter().any(|folder| path.starts_with(folder))
    };
    if is_test && !arguments.iter().any(computes) {
        let levels = arguments.iter_mut();
        levels
            .filter(|argument| *argument == OPTIMISED)
            .for_each(|argument| *argument = PLAIN.into());
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_are_compiled_without_optimisation() {
        let words = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        let library = words("--crate-name a src/lib.rs --crate-type lib -C opt-level=3");
        assert_eq!(without_optimisation(library.clone()), library);
        let test = words("--crate-name a engine/node/tests/a.rs -C opt-level=3 --test");
        let plain = words("--crate-name a engine/node/tests/a.rs -C opt-level=0 --test");
        assert_eq!(without_optimisation(test), plain);
        let computes = words("--crate-name a engine/protocols/a/tests/a.rs -C opt-level=3 --test");
        assert_eq!(without_optimisation(computes.clone()), computes);
    }
}
