//! The engine as a process of its own, and what it takes of the machine.

use crate::measure::Result;
use std::{
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// A node on loopback, killed when this goes.
pub struct Engine {
    child: Child,
    /// The address for clients.
    pub address: SocketAddr,
}

impl Drop for Engine {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The time of a process's threads so far, milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    /// On a core.
    pub ran: f64,
    /// Ready to run, and waiting for a core.
    pub waited: f64,
}

impl Engine {
    /// Starts a node with more arguments. It may not serve yet.
    pub fn start(data: &Path, more: &[&str]) -> Result<Engine> {
        let program = program()?;
        let (address, peers) = {
            // Both are held while they are chosen, so that they differ.
            let free = || TcpListener::bind("127.0.0.1:0");
            let (clients, peers) = (free()?, free()?);
            (clients.local_addr()?, peers.local_addr()?)
        };
        let child = Command::new(&program)
            .args(["serve", "--listen", &address.to_string()])
            .args(["--peer-listen", &peers.to_string(), "--data"])
            .arg(data)
            .args(more)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| format!("{}: {error}", program.display()))?;
        Ok(Engine { child, address })
    }

    /// The most memory that it had resident so far, bytes.
    pub fn peak(&self) -> Result<f64> {
        peak_of(self.child.id())
    }

    /// As the scheduler counts it: of each thread the nanoseconds on a core, and those in its queue.
    pub fn share(&self) -> Result<Share> {
        let mut share = Share::default();
        for thread in std::fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            // A thread that has just ended.
            let Ok(text) = std::fs::read_to_string(thread?.path().join("schedstat")) else {
                continue;
            };
            let mut numbers = text.split_whitespace().map(str::parse::<f64>);
            let mut next = || numbers.next().ok_or("expected three numbers");
            share.ran += next()?? / 1e6;
            share.waited += next()?? / 1e6;
        }
        Ok(share)
    }
}

/// The binary `engine` that lies beside this one.
pub fn program() -> Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("engine"))
}

/// The most memory that a process had resident so far, bytes.
pub fn peak_of(process: u32) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak = peak.and_then(|text| text.split_whitespace().next());
    Ok(peak
        .ok_or("VmHWM not found in the process status")?
        .parse::<f64>()?
        * 1024.0)
}
