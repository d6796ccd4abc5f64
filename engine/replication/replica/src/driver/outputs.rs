//! Processing of the core's outputs.

use super::{
    Driver, Waiter,
    completion::{Due, OnDisk},
    disk_task::Work,
    storage_task::Stored,
};
use crate::{
    Event, FIRST_MACHINE, Message, Output, RequestError, RequestId, StateMachine, StoreCommand,
};
use holdfast_planted::planted;
use holdfast_raft::{Body, Index, NodeId};

impl<S: StateMachine> Driver<S> {
    /// Queues work for the disk state machine, if there is one.
    pub(super) fn on_disk(&self, work: Work<S>) {
        if let Some((queue, _)) = &self.disk_task {
            // A closed queue means that the task has failed. Its error arrives separately.
            let _ = queue.send(work);
        }
    }

    pub(super) fn drain_outputs(&mut self) {
        while let Some(output) = self.replica.poll_output() {
            if let Some(observer) = &self.observer {
                observer.output(&self.replica, &output);
            }
            match output {
                Output::Send { to, message } => self.send(to, message),
                // The snapshot lets the log be compacted, so the disk state machine must first make the commands that
                // it covers durable. Its queue is in log order.
                Output::Store(StoreCommand::TakeSnapshot { meta, state }) => {
                    let due = Due { meta, state };
                    match self.disk_task {
                        Some(_) => self.on_disk(Work::Snapshot(due)),
                        None => self.take_snapshot(due, OnDisk::default()),
                    }
                }
                Output::TakeWholeSnapshot { meta, state } => {
                    self.yield_if_corrupt(self.now());
                    let due = Due { meta, state };
                    match self.disk_task {
                        Some(_) => self.on_disk(Work::Hold(due)),
                        None => self.take_snapshot(due, OnDisk::pinned_without_machine()),
                    }
                }
                Output::DropWholeSnapshot => {
                    self.full_snapshot = None;
                    self.on_disk(Work::Release);
                }
                // The store can read only local snapshot files, and a full snapshot is not one.
                Output::Store(StoreCommand::ReadChunk { to, file, offset })
                    if self
                        .full_snapshot
                        .as_ref()
                        .is_some_and(|w| *w.file() == file) =>
                {
                    self.read_chunk(to, offset);
                }
                Output::ApplyOnDisk { command, request } => {
                    // Earlier control entries are handled first, so that a comparison sees the disk state machine at
                    // exactly its own index.
                    self.handle_controls(command.index);
                    self.on_disk(Work::Apply { command, request });
                }
                Output::InstallOnDisk { file } => {
                    self.handle_controls(file.meta.index);
                    self.on_disk(Work::Install(file));
                }
                Output::Store(command) => {
                    // A closed queue means that storage has failed. Its error arrives separately.
                    let _ = self.store.send(Stored::Command(command));
                }
                Output::Reply { request, result } => {
                    if let Some(Waiter::Command(reply, since)) = self.waiter(request) {
                        match &result {
                            Ok(_) => self.timings.commit.observe(self.host.now().since(since)),
                            Err(reason) => self.log_failed_proposal(*reason),
                        }
                        let _ = reply.send(result.map_err(RequestError::from));
                    }
                }
                Output::ReadReady { request } => match self.waiter(request) {
                    // A halted state lacks committed commands, so it must not be read or backed up.
                    Some(Waiter::Read(reply)) if self.replica.state().halted().is_some() => {
                        let _ = reply.send(Err(RequestError::Stopped));
                    }
                    Some(Waiter::Capture(capture)) if self.replica.state().halted().is_some() => {
                        capture(self.replica.state())(Err(RequestError::Stopped));
                    }
                    Some(Waiter::Read(reply)) => {
                        let _ = reply.send(Ok(self.replica.state().machine().clone()));
                    }
                    // The call is queued after all commands that it must observe.
                    Some(Waiter::Call(execution, call)) => {
                        self.on_disk(Work::Call(execution, call))
                    }
                    // The state in memory is cloned now, and the disk's part is queued behind the commands output so
                    // far.
                    Some(Waiter::Capture(capture)) => {
                        self.on_disk(Work::Capture(capture(self.replica.state())));
                    }
                    Some(Waiter::Command(..)) | None => {}
                },
                Output::ReadRejected { request, rejection } => match self.waiter(request) {
                    Some(Waiter::Read(reply)) => {
                        let _ = reply.send(Err(rejection.into()));
                    }
                    Some(Waiter::Call(_, call)) => call(Err(rejection.into())),
                    Some(Waiter::Capture(capture)) => {
                        capture(self.replica.state())(Err(rejection.into()));
                    }
                    Some(Waiter::Command(..)) | None => {}
                },
                Output::Event(event) => {
                    if let Event::Raft(holdfast_raft::Event::Contradiction { index }) = event {
                        self.contradicted = Some(index);
                    }
                    self.note(event);
                }
            }
        }
        while let Some(read) = self.replica.poll_log_read() {
            let _ = self.store.send(Stored::Read(read));
        }
        self.handle_controls(Index::MAX);
        if let Some(observer) = &self.observer {
            observer.settled(&self.replica);
        }
        if let Some(reason) = self.replica.state().halted()
            && let Some(supervisor) = self.host.supervisor()
        {
            supervisor.stop(self.name().unwrap_or(FIRST_MACHINE), reason);
        }
        self.warn_if_waiting();
        self.publish_standing();
    }

    fn waiter(&mut self, request: RequestId) -> Option<Waiter<S>> {
        self.waiters.remove(&request.number)
    }

    fn send(&mut self, to: NodeId, message: Message) {
        let is_catch_up = matches!(&message, Message::Raft(message) if message.term == 0 && matches!(message.body, Body::Heartbeat { .. }));
        let is_withheld = is_catch_up && planted!("committed-entries-not-shared");
        if is_withheld || self.acks.is_redundant(&message) {
            return;
        }
        if self.may_send(to, &message) && !self.outboxes.send(to, message) {
            *self.counters.entry("messages_dropped").or_default() += 1;
        }
    }
}
