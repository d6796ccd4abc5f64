//! Runs the engine as a separate process and measures its resource usage.

use crate::measure::Result;
use std::{
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// A node on loopback, killed on drop.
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

/// The cumulative time of a process's threads, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    /// Time spent running on a core.
    pub ran: f64,
    /// Time spent runnable but waiting for a core.
    pub waited: f64,
}

impl Engine {
    /// Starts a node with additional arguments. Does not wait until it is ready.
    pub fn start(data: &Path, more: &[&str]) -> Result<Engine> {
        let program = program()?;
        let (address, peers) = {
            // Keep both listeners open while choosing, so that the ports differ.
            let free = || TcpListener::bind("127.0.0.1:0");
            let clients = free()?;
            let peers = free()?;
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

    /// Starts the server of `y-websocket` instead, which is installed in `home`.
    pub fn start_y_websocket(home: &Path) -> Result<Engine> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let child = Command::new("node")
            .arg(home.join("node_modules/y-websocket/bin/server.cjs"))
            .envs([
                ("HOST", address.ip().to_string()),
                ("PORT", address.port().to_string()),
            ])
            .stdout(Stdio::null())
            .spawn()
            .map_err(|error| format!("node: {error}"))?;
        Ok(Engine { child, address })
    }

    /// Returns the peak resident memory so far, in bytes.
    pub fn peak(&self) -> Result<f64> {
        peak_of(self.child.id())
    }

    /// Sums the scheduler's statistics over all threads: time on a core and time in the run queue.
    pub fn share(&self) -> Result<Share> {
        let mut share = Share::default();
        for thread in std::fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            // The thread has just exited.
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

/// Returns the path of the `engine` binary next to this executable.
pub fn program() -> Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("engine"))
}

/// Returns the peak resident memory of a process so far, in bytes.
pub fn peak_of(process: u32) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak = peak.and_then(|text| text.split_whitespace().next());
    Ok(peak
        .ok_or("VmHWM not found in the process status")?
        .parse::<f64>()?
        * 1024.0)
}
