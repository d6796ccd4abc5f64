use bytes::Bytes;
use holdfast_raft::Entry;
use holdfast_replica::{Consistency, Outcome, StateMachine};
use holdfast_sim::check::Violation;
use std::{
    fmt::{Debug, Display},
    hash::Hash,
};

/// Generates a scenario's client calls and interprets the responses. It is part of the simulation state, so it must be
/// `Clone` and use only its own random draws.
pub trait Workload: Clone {
    /// The state machine under test.
    type Machine: StateMachine;
    /// A client request.
    type Call: Clone + Debug + Display + Hash;
    /// A response.
    type Response: Clone + Debug + Display + Hash;

    /// Generates the next call of `client`.
    fn call(&mut self, client: u32) -> Self::Call;

    /// Called when the faults have ended. Everything acknowledged so far must be visible to all later reads.
    fn healed(&mut self);

    /// Returns the next final call that `client` must make before it stops, or `None` if there is none.
    fn closing(&mut self, client: u32) -> Option<Self::Call>;

    /// Returns the nanoseconds that `client` waits between a response and its next call.
    fn pause(&mut self, client: u32) -> u64;

    /// Returns whether `client` uses a session. With one its commands may be retried; without one they are tried once.
    fn has_session(&self, client: u32) -> bool;

    /// Returns the command that executes `call`, or `None` for a read.
    fn command(&self, call: &Self::Call) -> Option<Bytes>;

    /// Returns whether [`command`](Workload::command) returns a command for `call`.
    fn is_command(&self, call: &Self::Call) -> bool;

    /// Returns the consistency level of a read.
    fn consistency(&self, call: &Self::Call) -> Consistency;

    /// Called with the resulting state whenever the committed log grows.
    fn committed(&mut self, machine: &Self::Machine);

    /// Serves a read from a replica's state.
    fn read(&self, machine: &Self::Machine, call: &Self::Call) -> Self::Response;

    /// Converts a command's outcome to a response. Returns `None` if it is not a valid outcome of `call`.
    fn response(&self, call: &Self::Call, outcome: &Outcome) -> Option<Self::Response>;

    /// Checks the outcome of the next committed command.
    fn check_applied(&mut self, _entry: &Entry, _outcome: &[u8]) -> Result<(), Violation> {
        Ok(())
    }

    /// Checks a response when it reaches its client.
    fn check_response(
        &self,
        _client: u32,
        _call: &Self::Call,
        _response: &Self::Response,
    ) -> Result<(), Violation> {
        Ok(())
    }

    /// Called when `client` receives a response.
    fn learn(&mut self, client: u32, call: &Self::Call, response: &Self::Response);
}

/// One operation as its client observed it. Times are in simulated nanoseconds.
#[derive(Clone, Debug)]
pub struct Operation<C, A> {
    /// The client.
    pub client: u32,
    /// The invocation time.
    pub called: u64,
    /// The request.
    pub call: C,
    /// The completion time and the response, or `None` if the outcome is indeterminate.
    pub returned: Option<(u64, A)>,
}
