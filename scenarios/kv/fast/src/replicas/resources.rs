//! Checks that a replica's use of memory, files and the network stays bounded.

use super::{cluster::Cluster, storage::LOG, workload::Workload};
use holdfast_raft::{Index, Role};
use holdfast_sim::check::Violation;

/// The files that an idle store keeps open: the log's manifest and last segment, the hard state, and a partly received
/// snapshot.
const MAX_OPEN_FILES: usize = 4;
/// An upper bound on the bytes that a log segment needs besides the payload of one entry.
const SEGMENT_OVERHEAD: u64 = 8 << 10;
/// The number of election timeouts without requests within which a group must quiesce.
const QUIESCES_WITHIN: u64 = 3;

impl<W: Workload> Cluster<W> {
    /// Checks the log of a follower that has just taken a snapshot. A leader may keep more for its followers.
    pub(super) fn check_compaction(&self, node: u32, index: Index) -> Result<(), Violation> {
        let running = self.nodes[node as usize].running.as_ref();
        let running = running.expect("an event of a running node");
        let raft = running.replica.raft();
        let keep = self.setup.settings.keep_entries;
        let retained = (index + 1).saturating_sub(raft.first_index());
        if retained <= keep || raft.role() == Role::Leader || running.led.is_some() {
            return Ok(());
        }
        let message =
            format!("expected at most {keep} entries before snapshot {index}, got {retained}");
        Err(Violation::new("bounded", message).at(node))
    }

    /// Checks the files of a node whose storage commands have all completed.
    pub(super) fn check_open_files(&self, node: u32) -> Result<(), Violation> {
        let open = self.nodes[node as usize].disk.open_count();
        if open <= MAX_OPEN_FILES {
            return Ok(());
        }
        let message = format!("expected at most {MAX_OPEN_FILES} open files, got {open}");
        Err(Violation::new("bounded", message).at(node))
    }

    /// Checks a node's data directory at the end of the run.
    pub(super) fn check_files(&self, node: u32) -> Result<(), Violation> {
        let machine = &self.nodes[node as usize];
        let settings = &self.setup.settings;
        let limit = self.setup.segment_bytes + settings.max_command_bytes as u64 + SEGMENT_OVERHEAD;
        let is_segment = |path: &str| path.starts_with(&LOG[1..]) && !path.ends_with("/manifest");
        let mut files = machine.disk.files().into_iter();
        let Some((path, bytes)) = files.find(|(path, bytes)| is_segment(path) && *bytes > limit)
        else {
            return Ok(());
        };
        let message = format!("expected /{path} to have at most {limit} bytes, got {bytes}");
        Err(Violation::new("bounded", message).at(node))
    }

    /// Checks that a group that has been idle has quiesced. Outcasts and former members may keep it awake.
    pub(super) fn check_quiescence(&self) -> Result<(), Violation> {
        let plan = &self.setup.plan;
        let idle = QUIESCES_WITHIN * self.setup.settings.raft.election_timeout;
        let Some(rest_after) = self.setup.rest_after else {
            return Ok(());
        };
        if plan.joining_nodes > 0
            || !plan.outcasts.is_empty()
            || self.now < self.active_at + rest_after + idle
        {
            return Ok(());
        }

        let is_resting = |node: u32| {
            let running = self.nodes[node as usize].running.as_ref();
            running.is_some_and(|running| running.replica.raft().is_resting())
        };
        match self.leader().filter(|leader| !is_resting(*leader)) {
            Some(leader) => {
                let message = "the group has not quiesced long after the last request";
                Err(Violation::new("bounded", message).at(leader))
            }
            None => Ok(()),
        }
    }
}
