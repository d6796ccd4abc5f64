//! Starts and stops processes, and performs their disk I/O.

use super::{
    branches::Branch,
    cluster::{Cluster, Event},
    faults::Crash,
    node::{Device, Running, Starting, take_from},
    replication::Monitor,
    workload::Workload,
};
use crate::check::raft::{recovered_log, recovered_vote};
use holdfast_host::Disk;
use holdfast_replica::{Replica, Store, StoreCommand, StoreError, StoreOptions};
use holdfast_sim::{
    check::Violation,
    draw::{self, Domain, SeededRng},
    plan::FaultKind,
};
use std::path::Path;

/// The replica's data directory on its machine's disk.
pub(super) const DIRECTORY: &str = "/data";
pub(super) const LOG: &str = "/data/log";
/// The file that holds the term and vote.
pub(super) const HARD_STATE: &str = "/data/hard-state";
/// Paths that must be fully durable after a sync.
const SYNCED: [&str; 2] = [LOG, HARD_STATE];

/// The delay in nanoseconds before a process that exited on its own is restarted.
pub(super) const RESTART_NS: u64 = 500_000_000;

/// The bit that marks an entity of [`Domain::DiskTime`] as a process. Disk entities are plain node numbers.
const PROCESS: u64 = 1 << 63;
/// The first entity of [`Domain::Scenario`] that places I/O errors, to which the node's number is added.
const IO_ERRORS: u64 = 1 << 45;
/// The same for the choice of the batches whose operations all fail in turn.
const BRANCHES: u64 = IO_ERRORS + (1 << 32);
/// The frequency of such batches, relative to that of batches with one error on an unreliable disk.
const BRANCH_RATE: f64 = 0.1;

/// In one of this many seeds, replicas without a leader exchange committed entries, as those of a node's first group do.
const CATCH_UP_EVERY: u64 = 3;

impl<W: Workload> Cluster<W> {
    /// Starts a process on a machine that has none. It recovers, and joins the group once its device has finished
    /// reading.
    pub(super) fn start_node(&mut self, node: u32) {
        let now = self.now;
        let options = self.store_options(node);
        let error_after = self.draw_io_error(node, 0.4, 60);
        let machine = &mut self.nodes[node as usize];
        assert!(!machine.is_up());
        machine.incarnation += 1;
        machine.clock.restart(now);
        let incarnation = machine.incarnation;
        let missing = machine.missing.take();
        if let Some(loss) = missing {
            take_from(&mut machine.disk, loss);
        }
        let directory = Path::new(DIRECTORY);
        machine.disk.fail_after(error_after);
        let opened = machine
            .disk
            .create_dir(directory)
            .map_err(Into::into)
            .and_then(|()| {
                let template = self.setup.machine.clone();
                Store::open(&mut machine.disk, directory, options, template)
            });
        machine.disk.fail_after(None);
        let elapsed = machine.disk.take_elapsed() * machine.slowness.max(1);
        if missing.is_some() {
            let is_undisturbed = !machine.disk.power_failed() && !machine.has_new_errors();
            machine.disk.replace();
            machine.errors_seen = machine.disk.counts().errors;
            if opened.is_ok() && is_undisturbed {
                let message = "a replica started although its log files or its vote are missing";
                return self.violate(Violation::new("recovery", message).at(node));
            }
            // The operator sees why the node does not start, and gives it an empty disk.
            return self.heap.push(now + RESTART_NS, Event::Restart { node });
        }
        let (store, recovered) = match opened {
            Err(error) if !machine.disk.power_failed() && !machine.has_new_errors() => {
                let message = format!("a replica failed to start after a crash: {error}");
                return self.violate(Violation::new("recovery", message).at(node));
            }
            other => match self.stored(node, other) {
                Some(opened) => opened,
                None => return,
            },
        };
        let machine = &mut self.nodes[node as usize];
        let id = u64::from(node) + 1;
        let snapshot = recovered.snapshot.as_ref().map_or(0, |s| s.meta.index);
        let last = recovered.entries.last().map_or(snapshot, |e| e.index);
        let checked = recovered_vote(id, recovered.hard_state, machine.durable, &machine.votes)
            .and_then(|()| {
                if snapshot > machine.snapshot {
                    // The snapshot replaced a log that conflicted with it.
                    Ok(())
                } else {
                    recovered_log(id, last, machine.promised)
                }
            });
        machine.snapshot = snapshot;
        machine.promised = last;
        let before = recovered.snapshot.as_ref().map(|s| s.meta.term);
        let before = before.filter(|_| {
            let first = recovered.entries.first();
            first.is_some_and(|e| e.index == snapshot + 1)
        });
        let checked = checked.and_then(|()| self.checker.appended(id, before, &recovered.entries));
        let torn = recovered.repaired.is_some();
        let device = Device {
            is_busy: true,
            due: now + elapsed,
            ..Device::default()
        };
        let generation = device.generation;
        machine.starting = Some(Box::new(Starting {
            store,
            recovered,
            device,
        }));
        self.heap.push(
            now + elapsed,
            Event::Started {
                node,
                incarnation,
                generation,
            },
        );
        self.check(checked);
        self.trace
            .record(now, node, 3, u64::from(incarnation), u64::from(torn));
        if torn {
            self.mark("torn-tail-repaired");
        }
        self.note_state(node, "recovering", 0);
    }

    fn store_options(&self, node: u32) -> StoreOptions {
        let settings = &self.setup.settings;
        StoreOptions {
            segment_bytes: self.setup.segment_bytes,
            max_entry_bytes: Replica::<W::Machine>::max_entry_bytes(settings) as u32,
            group: 1,
            snapshot_chunk_bytes: self.setup.snapshot_chunk_bytes,
            node: u64::from(node) + 1,
        }
    }

    /// Decides whether one of a node's next `operations` disk operations fails, and returns the number before it. Disks
    /// are unreliable from the plan's first sync error until the faults end.
    fn draw_io_error(&self, node: u32, probability: f64, operations: u64) -> Option<u64> {
        let plan = &self.setup.plan;
        let mut begun = plan
            .faults
            .iter()
            .take_while(|fault| fault.at_ns <= self.now);
        let is_unreliable = begun.any(|fault| matches!(fault.kind, FaultKind::SyncError { .. }));
        if !is_unreliable || self.now + RESTART_NS >= plan.horizon_ns {
            return None;
        }
        let stream = draw::draw(
            plan.chance(),
            Domain::Scenario,
            IO_ERRORS + u64::from(node),
            self.now,
        );
        let mut rng = SeededRng::new(stream, Domain::DiskFault, 0);
        rng.chance(probability).then(|| rng.range(0, operations))
    }

    /// Returns the probability of an I/O error in a node's next batch. Rare commands are the most likely to get one.
    fn batch_error_probability(&self, node: u32) -> Option<f64> {
        let running = self.nodes[node as usize].running.as_ref()?;
        let probability = |command: &StoreCommand<W::Machine>| match command {
            StoreCommand::Persist {
                install: Some(_), ..
            } => 0.3,
            StoreCommand::Persist {
                hard_state: Some(_),
                ..
            } => 0.05,
            StoreCommand::Persist { .. } => 0.001,
            _ => 0.03,
        };
        running.queue.iter().map(probability).reduce(f64::max)
    }

    /// Copies a node's store and disk before its next batch, with the given probability.
    fn draw_branch(&self, node: u32, probability: f64) -> Option<Branch<W::Machine>> {
        let machine = &self.nodes[node as usize];
        let running = machine.running.as_ref()?;
        let entity = BRANCHES + u64::from(node);
        let stream = draw::draw(self.setup.plan.chance(), Domain::Scenario, entity, self.now);
        let is_chosen = SeededRng::new(stream, Domain::DiskFault, 0).chance(probability);
        (is_chosen && !machine.disk.awaits_cut()).then(|| Branch {
            disk: machine.disk.clone(),
            store: running.store.clone(),
            batch: running.queue.iter().cloned().collect(),
            options: self.store_options(node),
            template: self.setup.machine.clone(),
        })
    }

    /// Starts the replica of a process that has finished recovery.
    pub(super) fn started(&mut self, node: u32, incarnation: u32, generation: u32) {
        let now = self.now;
        let seed = self.setup.plan.chance();
        let mut settings = self.setup.settings.clone();
        settings.raft.id = u64::from(node) + 1;
        let machine = &mut self.nodes[node as usize];
        if machine.incarnation != incarnation {
            return;
        }
        let is_due = |starting: &mut Box<Starting<W>>| starting.device.generation == generation;
        let Some(starting) = machine.starting.take_if(is_due) else {
            return;
        };
        let Starting {
            store, recovered, ..
        } = *starting;
        let mono = machine.clock.monotonic(now).as_nanos();
        let origin = draw::draw(
            seed,
            Domain::Scenario,
            u64::MAX - u64::from(node),
            u64::from(incarnation),
        );
        let rng = draw::node_rng(seed, node, incarnation, "replica", 0);
        let monitor = Monitor::new(&settings, self.setup.plan.nodes);
        let mut replica = Replica::new(settings, recovered, origin, rng, mono)
            .expect("the scenario's settings are valid");
        if self.setup.plan.has_joining_members() {
            // The information that the other nodes would provide if they were reachable.
            let has_begun = self.setup.plan.joining_nodes > 0 && self.reference.applied() > 0;
            let own = u64::from(node) + 1;
            let others = (1..=u64::from(self.setup.plan.nodes)).filter(|id| *id != own);
            replica.ask_others_first(mono, others.collect(), has_begun);
        }
        if let Some(quiet) = self.setup.rest_after {
            replica.rest_after(mono, quiet);
        }
        if self.setup.rest_after.is_none() && seed.is_multiple_of(CATCH_UP_EVERY) {
            replica.enable_catch_up();
        }
        if self.setup.plan.joining_nodes > 0 {
            let peers = 1..=u64::from(self.setup.plan.nodes);
            peers.for_each(|peer| replica.handle_met(peer));
        }
        let term = replica.raft().term();
        machine.running = Some(Running::new(replica, store, monitor));
        self.checker.restarted(u64::from(node) + 1);
        self.trace.record(now, node, 14, mono, term);
        self.note_state(node, "follower", term);
        self.drain(node);
        if self.nodes[node as usize].running.is_some() {
            self.check(self.check_configuration(node));
        }
    }

    /// Starts a process on the node, unless it has one or is permanently down.
    pub(super) fn bring_up(&mut self, node: u32) {
        if !self.nodes[node as usize].is_up() && !self.is_permanently_down(node) {
            self.start_node(node);
        }
    }

    /// Ends the process. The caller decides what happens to unsynced data.
    pub(super) fn stop_node(&mut self, node: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node as usize];
        machine.running = None;
        machine.starting = None;
        machine.paused_until = 0;
        machine.clock_stopped = None;
        self.trace
            .record(now, node, 4, u64::from(machine.incarnation), 0);
        self.note_state(node, "down", 0);
    }

    /// Submits the next batch to the device.
    pub(super) fn pump(&mut self, node: u32) {
        let now = self.now;
        let running = self.nodes[node as usize].running.as_ref();
        if running.is_none_or(|running| running.device.is_busy || running.queue.is_empty()) {
            return;
        }
        let probability = self.batch_error_probability(node).unwrap_or(0.0);
        let error_after = self.draw_io_error(node, probability, 12);
        let branch = self.draw_branch(node, probability * BRANCH_RATE);
        let machine = &mut self.nodes[node as usize];
        let running = machine.running.as_mut().expect("checked above");
        running.device.is_busy = true;
        machine.disk.fail_after(error_after);
        let has_vote = |command: &StoreCommand<W::Machine>| {
            matches!(
                command,
                StoreCommand::Persist {
                    hard_state: Some(_),
                    ..
                }
            )
        };
        if machine.cut_at_vote.is_some() && running.queue.iter().any(has_vote) {
            let left = machine.cut_at_vote.take();
            machine.disk.cut_after(left.unwrap_or(0));
        }
        let mut written = Ok(());
        while let Some(command) = running.queue.pop_front() {
            if let StoreCommand::Persist {
                entries, install, ..
            } = &command
            {
                // Overwritten entries need not survive a crash, even if the overwrite never completes.
                let install = install.as_ref().map(|meta| meta.index);
                let first = entries.first().map(|entry| entry.index - 1);
                let retained_index = install.into_iter().chain(first).min();
                machine.promised =
                    retained_index.map_or(machine.promised, |k| k.min(machine.promised));
            }
            written = running.store.write(&mut machine.disk, command);
            if written.is_err() {
                break;
            }
        }
        if self.stored(node, written).is_none() {
            return;
        }
        if let Some(branch) = branch {
            let checked = branch.fail_each_operation(self.nodes[node as usize].promised);
            self.check(checked.map_err(|violation| violation.at(node)));
        }

        let seed = self.setup.plan.chance();
        let profile = &self.setup.plan.disk;
        let machine = &mut self.nodes[node as usize];
        let incarnation = machine.incarnation;
        let written = machine.disk.take_elapsed();
        let Some(running) = &mut machine.running else {
            return;
        };
        let device = &mut running.device;
        let process = PROCESS | u64::from(node) << 32 | u64::from(incarnation);
        let tail = draw::draw(seed, Domain::DiskTime, process, device.batches);
        let sync = profile.sync_min_ns + draw::exponential(tail, profile.sync_tail_ns);
        device.batches += 1;
        device.generation += 1;
        device.due = now + (written + sync) * machine.slowness.max(1);
        let at = device.due;
        let generation = device.generation;
        self.heap.push(
            at,
            Event::Synced {
                node,
                incarnation,
                generation,
            },
        );
    }

    /// Completes a device batch: all earlier writes are now durable.
    pub(super) fn synced(&mut self, node: u32, incarnation: u32, generation: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node as usize];
        let Some(running) = &mut machine.running else {
            return;
        };
        if machine.incarnation != incarnation || running.device.generation != generation {
            return;
        }
        running.device.is_busy = false;
        let synced = running.store.sync(&mut machine.disk);
        machine.disk.fail_after(None);
        // The batch's time has already been accounted for.
        machine.disk.take_elapsed();
        let Some(done) = self.stored(node, synced) else {
            return;
        };
        let machine = &mut self.nodes[node as usize];
        let Some(running) = &mut machine.running else {
            return;
        };
        machine.durable = running.store.durable_hard_state();
        machine.promised = running.store.durable_index();
        let loose = SYNCED
            .iter()
            .find_map(|path| machine.disk.unsynced(Path::new(path)));
        self.trace.record(now, node, 6, done.len() as u64, 0);
        let mono = machine.clock.monotonic(now).as_nanos();
        for done in done {
            running.replica.handle_stored(mono, done);
        }
        if let Some(file) = loose {
            let message = format!("`{file}` is not durable after a successful sync");
            self.violate(Violation::new("platter", message).at(node));
        }
        self.check(self.check_open_files(node));
        self.drain(node);
    }

    /// Handles the result of a store operation. Returns `None` if a power cut or a failed sync ended the process.
    fn stored<T>(&mut self, node: u32, result: Result<T, StoreError>) -> Option<T> {
        let machine = &mut self.nodes[node as usize];
        if machine.disk.power_failed() {
            // An error of the same operation must not be blamed on the next process.
            machine.errors_seen = machine.disk.counts().errors;
            self.mark("power-failed-in-a-storage-operation");
            self.crash(node, Crash::Power);
            return None;
        }
        let failed = machine.has_new_errors();
        match result {
            Ok(value) if !failed => Some(value),
            Ok(_) => {
                machine.errors_seen = machine.disk.counts().errors;
                let message = "the device reported an error, but the store returned success";
                self.violate(Violation::new("error-swallowed", message).at(node));
                None
            }
            Err(_) if failed => {
                self.storage_failed(node);
                None
            }
            Err(error) => {
                let message = format!("storage failed without an injected fault: {error}");
                self.violate(Violation::new("storage", message).at(node));
                None
            }
        }
    }

    /// Stops a replica that cannot write, since the state after a failed sync is undefined. It is restarted after a
    /// delay, as a supervisor would do.
    fn storage_failed(&mut self, node: u32) {
        let machine = &mut self.nodes[node as usize];
        machine.errors_seen = machine.disk.counts().errors;
        self.mark("stopped-by-a-failed-sync");
        self.count_fault("sync_error");
        self.crash(node, Crash::Kill);
        let at = self.now + RESTART_NS;
        self.heap.push(at, Event::Restart { node });
    }

    /// Sets a device's slowdown factor, which also applies to the batch in flight.
    pub(super) fn set_slowness(&mut self, node: u32, factor: u64) {
        let now = self.now;
        let machine = &mut self.nodes[node as usize];
        let before = std::mem::replace(&mut machine.slowness, factor);
        let incarnation = machine.incarnation;
        let is_starting = machine.starting.is_some();
        let starting = machine.starting.as_mut().map(|s| &mut s.device);
        let running = machine.running.as_mut().map(|r| &mut r.device);
        let Some(device) = starting.or(running) else {
            return;
        };
        if !device.is_busy || before == factor {
            return;
        }
        device.due = now + device.due.saturating_sub(now) / before * factor;
        device.generation += 1;
        let at = device.due;
        let generation = device.generation;
        let event = if is_starting {
            Event::Started {
                node,
                incarnation,
                generation,
            }
        } else {
            Event::Synced {
                node,
                incarnation,
                generation,
            }
        };
        self.heap.push(at, event);
    }
}
