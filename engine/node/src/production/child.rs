//! A command that runs while something is held.

use std::{
    ffi::{OsStr, OsString},
    io,
    os::unix::process::ExitStatusExt,
    process::{self, Command},
};

/// A process. Dropping this kills it.
pub struct Child(process::Child);

impl Child {
    /// Starts a program with further variables in its environment.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        variables: &[(&str, String)],
    ) -> io::Result<Child> {
        let mut command = Command::new(program);
        command.args(arguments).envs(variables.iter().cloned());
        command.spawn().map(Child)
    }

    /// Its exit code as a shell tells it, once it has ended.
    pub fn ended(&mut self) -> io::Result<Option<u8>> {
        let code = |status: process::ExitStatus| status.code().or(status.signal().map(|n| 128 + n));
        Ok(self
            .0
            .try_wait()?
            .map(|status| code(status).unwrap_or(1) as u8))
    }

    /// Asks it to end. The standard library can only kill, so a shell sends the signal; without one it is killed.
    pub fn terminate(&mut self) {
        let script = format!("kill {}", self.0.id());
        if Command::new("sh").args(["-c", &script]).status().is_err() {
            let _ = self.0.kill();
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
