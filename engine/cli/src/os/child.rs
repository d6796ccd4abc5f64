//! A child process that runs only while its handle is held.

use std::{
    ffi::{OsStr, OsString},
    io::{self, IsTerminal, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{self, Command, Stdio},
};

/// A shell script that sends its target SIGTERM for each input line, and SIGKILL at end of input. The input also ends
/// when this process dies.
const GUARD: &str = r#"while read -r line; do kill -s TERM -- "$0"; done; kill -s KILL -- "$0""#;

/// A child process. It is killed when this value is dropped or when this process dies.
///
/// It runs in its own process group so that its children terminate with it, except on a terminal, where that would
/// prevent it from reading input.
pub struct Child {
    command: process::Child,
    guard: process::Child,
}

impl Child {
    /// Starts a program with additional environment variables.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        variables: &[(&str, String)],
    ) -> io::Result<Child> {
        let mut command = Command::new(program);
        command.args(arguments).envs(variables.iter().cloned());
        Child::spawn(command)
    }

    /// Starts a preconfigured command.
    pub fn spawn(mut command: Command) -> io::Result<Child> {
        let has_group = !io::stdin().is_terminal();
        if has_group {
            command.process_group(0);
        }
        let mut command = command.spawn()?;
        let target = format!("{}{}", if has_group { "-" } else { "" }, command.id());
        let guard = Command::new("/bin/sh")
            .args(["-c", GUARD, &target])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        match guard {
            Ok(guard) => Ok(Child { command, guard }),
            Err(error) => {
                command.kill()?;
                Err(io::Error::other(format!("/bin/sh is required: {error}")))
            }
        }
    }

    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.command.id()
    }

    /// Returns the shell-style exit code once the process has exited. Any processes it left running are then not
    /// killed.
    pub fn ended(&mut self) -> io::Result<Option<u8>> {
        let Some(status) = self.command.try_wait()? else {
            return Ok(None);
        };
        self.guard.kill()?;
        let code = status.code().or(status.signal().map(|number| 128 + number));
        Ok(Some(code.unwrap_or(1) as u8))
    }

    /// Sends SIGTERM to the process.
    pub fn terminate(&mut self) -> io::Result<()> {
        let input = self.guard.stdin.as_mut().expect("it is piped");
        input.write_all(b"\n")
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // Waiting closes the guard's input. Both processes may have exited already.
        let _ = self.guard.wait();
        let _ = self.command.kill();
        let _ = self.command.wait();
    }
}
