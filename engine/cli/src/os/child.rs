//! A command that runs only while something is held.

use std::{
    ffi::{OsStr, OsString},
    io::{self, IsTerminal, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{self, Command, Stdio},
};

/// Sends its target SIGTERM for each line of its input, and SIGKILL at the end of that. The input also ends when this process dies.
const GUARD: &str = r#"while read -r line; do kill -s TERM -- "$0"; done; kill -s KILL -- "$0""#;

/// A command. It is killed when this is dropped, and when this process dies.
///
/// It gets a process group of its own, so that its children end with it. On a terminal it does not, or it could not read there.
pub struct Child {
    command: process::Child,
    guard: process::Child,
}

impl Child {
    /// Starts a program with further variables in its environment.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        variables: &[(&str, String)],
    ) -> io::Result<Child> {
        let mut command = Command::new(program);
        command.args(arguments).envs(variables.iter().cloned());
        Child::spawn(command)
    }

    /// Starts a command as it was set up.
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
                Err(io::Error::other(format!("it needs /bin/sh: {error}")))
            }
        }
    }

    /// Returns the id of its process.
    pub fn id(&self) -> u32 {
        self.command.id()
    }

    /// Its exit code as a shell tells it, once it has ended. What it has left running then stays.
    pub fn ended(&mut self) -> io::Result<Option<u8>> {
        let Some(status) = self.command.try_wait()? else {
            return Ok(None);
        };
        self.guard.kill()?;
        let code = status.code().or(status.signal().map(|number| 128 + number));
        Ok(Some(code.unwrap_or(1) as u8))
    }

    /// Asks it to end.
    pub fn terminate(&mut self) -> io::Result<()> {
        let input = self.guard.stdin.as_mut().expect("it is piped");
        input.write_all(b"\n")
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // Waiting closes the guard's input. Both may have ended already.
        let _ = self.guard.wait();
        let _ = self.command.kill();
        let _ = self.command.wait();
    }
}
