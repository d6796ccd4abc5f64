use super::workload::{Operation, Workload};
use holdfast_replica::{Rejection, Session};

/// Client settings. Times are in simulated nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct ClientOptions {
    /// The number of clients.
    pub clients: u32,
    /// The timeout of one attempt.
    pub attempt_timeout: u64,
    /// Maximum number of attempts per call.
    pub attempts: u32,
    /// The delay before a retry.
    pub retry_pause: u64,
}

/// A client. It makes one call at a time, and tries one node after another until it gets a response or runs out of
/// attempts.
#[derive(Clone, Debug)]
pub(super) struct Client<W: Workload> {
    pub id: u32,
    session: Option<Session>,
    pub state: ClientState<W>,
    /// The current attempt number, used to detect late responses to earlier attempts.
    pub attempt: u64,
    /// The node to contact next.
    pub node: u32,
    /// Whether a command invoked after the faults ended has succeeded.
    pub has_written: bool,
    /// Whether a linearizable read invoked after the faults ended has succeeded.
    pub has_read: bool,
    /// The number of calls drawn so far.
    pub drawn: u32,
}

#[derive(Clone, Debug)]
pub(super) enum ClientState<W: Workload> {
    /// Between calls.
    Idle,
    /// Between attempts.
    Waiting(Pending<W>),
    /// An attempt is in flight.
    Asking(Pending<W>),
    /// No more calls: the run is ending.
    Finished,
}

#[derive(Clone, Debug)]
pub(super) struct Pending<W: Workload> {
    pub call: W::Call,
    pub called: u64,
    attempts_left: u32,
    /// Whether an attempt may have been applied without a response.
    maybe_applied: bool,
}

/// A node's response.
#[derive(Clone, Debug)]
pub(super) enum Reply<A> {
    Response(A),
    Rejected(Rejection),
    /// The command was applied earlier, and its result was too large to cache.
    NotCached,
    /// A result that does not match the call.
    Nonsense(String),
}

/// The next step after an attempt ends.
pub(super) enum Next<W: Workload> {
    /// The call is complete.
    Over(Operation<W::Call, W::Response>),
    /// The call definitely failed, and is omitted from the history.
    Rejected(W::Call),
    /// Retry after the delay.
    Retry,
}

impl<W: Workload> Client<W> {
    pub fn new(id: u32, session: Option<u128>, node: u32) -> Self {
        Client {
            id,
            session: session.map(|client| Session {
                client,
                sequence: 0,
            }),
            state: ClientState::Idle,
            attempt: 0,
            node,
            has_written: false,
            has_read: false,
            drawn: 0,
        }
    }

    /// Describes the client's current state.
    pub fn describe(&self) -> String {
        match &self.state {
            ClientState::Idle => "between calls".into(),
            ClientState::Waiting(pending) => format!("about to retry: {}", pending.call),
            ClientState::Asking(pending) => format!("asking: {}", pending.call),
            ClientState::Finished => "finished".into(),
        }
    }

    /// Returns the call in flight as an operation with an indeterminate outcome.
    pub fn unfinished(&self) -> Option<Operation<W::Call, W::Response>> {
        let (ClientState::Waiting(pending) | ClientState::Asking(pending)) = &self.state else {
            return None;
        };
        Some(Operation {
            client: self.id,
            called: pending.called,
            call: pending.call.clone(),
            returned: None,
        })
    }

    pub fn session(&self) -> Option<Session> {
        self.session
    }

    /// Begins a call.
    pub fn begin(&mut self, now: u64, call: W::Call, is_command: bool, options: &ClientOptions) {
        assert!(matches!(self.state, ClientState::Idle));
        if is_command && let Some(session) = &mut self.session {
            session.sequence += 1;
        }
        self.state = ClientState::Waiting(Pending {
            call,
            called: now,
            attempts_left: options.attempts,
            maybe_applied: false,
        });
    }

    /// Begins an attempt. Returns the call to send.
    pub fn next_attempt(&mut self, nodes: u32) -> W::Call {
        self.attempt += 1;
        let ClientState::Waiting(mut pending) =
            std::mem::replace(&mut self.state, ClientState::Idle)
        else {
            panic!("an attempt can only begin while the client is waiting");
        };
        if pending.attempts_left != 0 {
            pending.attempts_left -= 1;
        }
        self.node %= nodes;
        let call = pending.call.clone();
        self.state = ClientState::Asking(pending);
        call
    }

    /// Handles a response, or a timeout if `reply` is `None`.
    pub fn attempt_ended(
        &mut self,
        now: u64,
        reply: Option<Reply<W::Response>>,
        is_command: bool,
    ) -> Next<W> {
        let ClientState::Asking(mut pending) =
            std::mem::replace(&mut self.state, ClientState::Idle)
        else {
            panic!("an attempt can only end while it is in flight");
        };
        let rejection = match reply {
            Some(Reply::Response(response)) => {
                return Next::Over(Operation {
                    client: self.id,
                    called: pending.called,
                    call: pending.call,
                    returned: Some((now, response)),
                });
            }
            Some(Reply::Rejected(rejection)) => Some(rejection),
            Some(Reply::NotCached) => {
                pending.maybe_applied = true;
                pending.attempts_left = 0;
                None
            }
            Some(Reply::Nonsense(_)) => {
                panic!("a mismatched reply must be reported as a violation")
            }
            None => None,
        };
        self.node += 1;
        let definite = !is_command || rejection.is_some_and(Rejection::is_definite);
        pending.maybe_applied |= !definite;
        // Without a session, a retry could apply the command twice.
        let may_retry = !pending.maybe_applied || self.session.is_some();
        if may_retry && rejection != Some(Rejection::TooLarge) && pending.attempts_left > 0 {
            self.state = ClientState::Waiting(pending);
            return Next::Retry;
        }
        if !pending.maybe_applied {
            if is_command && let Some(session) = &mut self.session {
                session.sequence -= 1;
            }
            return Next::Rejected(pending.call);
        }
        // The session may not have been created, so the next command starts a new one.
        if let Some(session) = &mut self.session {
            session.client += 1;
            session.sequence = 0;
        }
        Next::Over(Operation {
            client: self.id,
            called: pending.called,
            call: pending.call,
            returned: None,
        })
    }
}
