//! A memory limit for a process, including the page cache, implemented as a child of the benchmark's cgroup.

use crate::measure::Result;
use std::{fs, path::PathBuf};

/// A cgroup that is removed on drop. Its process must have exited by then.
pub struct Limit(PathBuf);

impl Limit {
    /// Creates a cgroup with the given limit. Requires root, or a cgroup delegated to the user.
    pub fn new(name: &str, bytes: u64) -> Result<Limit> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = |kind: &str| {
            groups
                .lines()
                .find_map(|line| Some(line.split_once(kind)?.1))
        };
        let (parent, file) = match (own(":memory:"), own("0::")) {
            (Some(own), _) => (
                format!("/sys/fs/cgroup/memory{own}"),
                "memory.limit_in_bytes",
            ),
            (None, Some(own)) => (format!("/sys/fs/cgroup{own}"), "memory.max"),
            (None, None) => return Err("cgroups are not available".into()),
        };
        let name = format!("holdfast-{}-{name}", std::process::id());
        let group = PathBuf::from(parent).join(name);
        fs::create_dir(&group)?;
        let limit = Limit(group);
        fs::write(limit.0.join(file), bytes.to_string())?;
        Ok(limit)
    }

    pub fn take_in(&self, process: u32) -> Result<()> {
        Ok(fs::write(self.0.join("cgroup.procs"), process.to_string())?)
    }
}

impl Drop for Limit {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
