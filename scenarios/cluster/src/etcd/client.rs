//! A client with a gRPC connection to each node.

use super::{
    book::{Completion, Invocation, Shared},
    describe::brief,
};
use bytes::Bytes;
use holdfast_etcd::{Call, Code, Error, Message, messages::*};
use holdfast_harness::cluster::{CLIENT_PORT, name, time_since_faults};
use holdfast_host::Host;
use holdfast_http::grpc::{Channel, Status};
use holdfast_sim::{
    draw::SeededRng,
    full::{ClientSteps, World},
    plan::Action,
};
use std::{fmt::Debug, net::SocketAddr, time::Duration};

/// The call timeouts during and after the faults.
const ATTEMPT: Duration = Duration::from_millis(800);
const LATE_ATTEMPT: Duration = Duration::from_secs(5);
/// The time allowed for recovery after the last fault.
const SETTLING: Duration = Duration::from_secs(60);
pub const ROOT: &str = "root";

/// A client. Methods return `None` if there was no response or the run has failed.
pub struct Client {
    pub world: World,
    pub host: Host,
    pub book: Shared,
    pub rng: SeededRng,
    /// The user name for logging in, which is also the password.
    user: Option<&'static str>,
    channels: Vec<Option<Channel>>,
    is_in_step: bool,
}

fn error_of(status: Status) -> Error {
    Error::new(Code::of(status.code), status.message)
}

/// Whether a request that failed with this error may still have been applied.
pub fn is_open(error: &Error) -> bool {
    matches!(error.code, Code::Unavailable | Code::DeadlineExceeded)
}

/// Whether a client has to log in again.
fn wants_login(error: &Error) -> bool {
    [Error::USER_EMPTY, Error::INVALID_TOKEN].contains(error)
}

pub fn revision_of(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

/// Wraps a single step in a transaction.
pub fn only(step: impl Into<RequestOp>) -> TxnRequest {
    TxnRequest {
        success: vec![step.into()],
        ..TxnRequest::default()
    }
}

pub async fn exchange<Q: Message, A: Message + Default>(
    channel: &Channel,
    call: Call<Q, A>,
    request: &Q,
) -> Result<A, Error> {
    let request = request.encode_to_vec();
    let response = channel.call(call.method.path(), &request).await;
    Ok(A::decode(response.map_err(error_of)?).expect("a node's response decodes"))
}

impl Client {
    pub fn new(world: World, host: Host, book: Shared, rng: SeededRng) -> Client {
        Client {
            channels: vec![None; world.plan().nodes as usize],
            user: Some(ROOT),
            is_in_step: false,
            world,
            host,
            book,
            rng,
        }
    }

    /// Waits for the next step and adopts its random stream. Returns `false` if there is none.
    pub async fn next_step(&mut self, steps: &mut ClientSteps) -> bool {
        let rng = steps.next().await;
        self.is_in_step = rng.is_some();
        if let Some(rng) = rng {
            self.rng = rng;
        }
        self.is_in_step
    }

    /// Adds a call to the description of the run, if it is part of a step.
    pub fn log(&self, began: Duration, describe: impl FnOnce() -> String) {
        if self.is_in_step {
            self.world.log_call(began, describe);
        }
    }

    /// Switches to another user, or to none.
    pub fn become_user(&mut self, user: Option<&'static str>) {
        self.user = user;
        self.channels.fill(None);
    }

    pub fn hang_up(&mut self, node: u32) {
        self.channels[node as usize] = None;
    }

    pub fn any_node(&mut self) -> u32 {
        self.rng.range(0, self.channels.len() as u64) as u32
    }

    /// Returns a random number from `low` to `high`, inclusive.
    pub fn between(&mut self, low: i64, high: i64) -> i64 {
        low + self.rng.range(0, (high - low).max(0) as u64 + 1) as i64
    }

    pub async fn pause(&mut self, max_ms: u64) {
        let time = Duration::from_millis(self.rng.range(1, max_ms));
        self.world.sleep(time).await;
    }

    /// Whether clients should still start new operations.
    pub fn is_busy(&self) -> bool {
        self.world.now() < self.world.horizon() + Duration::from_secs(1) && !self.has_failed()
    }

    pub fn has_failed(&self) -> bool {
        !self.world.failures().is_empty()
    }

    pub fn check(
        &self,
        holds: bool,
        property: &'static str,
        message: impl FnOnce() -> String,
    ) -> Option<()> {
        holdfast_harness::client::check(&self.world, holds, property, message)
    }

    /// Fails the run if the time allowed for recovery has passed.
    pub fn may_wait(&self, property: &'static str, message: impl FnOnce() -> String) -> Option<()> {
        let is_early = time_since_faults(&self.world) < SETTLING;
        (!self.has_failed()).then_some(())?;
        self.check(is_early, property, || {
            format!("long after the last fault: {}", message())
        })
    }

    /// Fails the run unless the error is due to a fault or is in `expected`.
    pub fn tolerate(&self, error: &Error, expected: &[Error]) {
        let is_fine = is_open(error)
            || wants_login(error)
            || self.is_due_to_operator(error)
            || (*error == Error::NO_SPACE && holdfast_harness::events::fills_a_disk(&self.world));
        self.check(is_fine || expected.contains(error), "refusal", || {
            let allowed =
                String::from_iter(expected.iter().map(|error| format!(" or `{}`", error.text)));
            format!(
                "expected success{allowed}, got {:?} `{}`",
                error.code, error.text
            )
        });
    }

    /// A leader rejects the requests that a follower forwards while it transfers leadership, and those of a removed
    /// member. The rejection has no reason, so the follower reports an overload. The request has had no effect.
    fn is_due_to_operator(&self, error: &Error) -> bool {
        let changes_roles =
            |action: &Action| action.needs_operator() && !matches!(action, Action::Backup { .. });
        *error == Error::TOO_MANY_REQUESTS
            && self
                .world
                .events()
                .iter()
                .any(|event| changes_roles(&event.action))
    }

    /// Records that a revision was observed.
    pub fn saw(&self, revision: i64) {
        let mut book = self.book.open();
        book.newest = book.newest.max(revision);
    }

    /// Returns a unique value.
    pub fn value(&mut self) -> Bytes {
        let width = self.rng.magnitude(1, 200) as usize;
        let mut book = self.book.open();
        book.values += 1;
        format!("{:.<width$}", book.values).into()
    }

    pub fn attempt(&self) -> Duration {
        if self.world.now() < self.world.horizon() {
            ATTEMPT
        } else {
            LATE_ATTEMPT
        }
    }

    /// Returns the connection to a node. A new connection logs in if there are users.
    pub async fn channel(&mut self, node: u32) -> Result<Channel, Error> {
        if let Some(channel) = &self.channels[node as usize] {
            return Ok(channel.clone());
        }
        let host = &self.host;
        let has_users = self.book.open().has_users;
        let user = self.user.filter(|_| has_users);
        let connect = async {
            let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
            let channel = Channel::connect(host, address).await.map_err(error_of)?;
            let Some(user) = user else {
                return Ok(channel);
            };
            let credentials = Credentials {
                name: user.to_owned(),
                password: user.to_owned(),
            };
            match exchange(&channel, Call::AUTHENTICATE, &credentials).await {
                Ok(response) => Ok(channel.with("token", &response.token)),
                Err(error) if error == Error::AUTH_NOT_ENABLED => Ok(channel),
                Err(error) => Err(error),
            }
        };
        let channel = host.timeout(2 * self.attempt(), Box::pin(connect)).await;
        let channel = channel.unwrap_or(Err(Error::TIMED_OUT))?;
        self.channels[node as usize] = Some(channel.clone());
        Ok(channel)
    }

    /// Makes one call to a node.
    pub async fn call<Q: Message + Debug, A: Message + Debug + Default>(
        &mut self,
        node: u32,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, Error> {
        self.call_within(self.attempt(), node, call, request).await
    }

    pub async fn call_within<Q: Message + Debug, A: Message + Debug + Default>(
        &mut self,
        time: Duration,
        node: u32,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, Error> {
        let channel = self.channel(node).await?;
        let began = self.world.now();
        let response = self.host.timeout(time, exchange(&channel, call, request));
        let response = response.await.unwrap_or(Err(Error::TIMED_OUT));
        self.log(began, || {
            let result = response
                .as_ref()
                .map_or_else(|error| error.text.to_string(), brief);
            format!(
                "{:?} {} -> {}: {result}",
                call.method,
                brief(request),
                name(node)
            )
        });
        if (response.as_ref()).is_err_and(|error| is_open(error) || wants_login(error)) {
            self.hang_up(node);
        }
        response
    }

    /// Makes one call to a random node. An error must be in `expected` or due to a fault.
    pub async fn try_any<Q: Message + Debug, A: Message + Debug + Default>(
        &mut self,
        call: Call<Q, A>,
        request: &Q,
        expected: &[Error],
    ) -> Result<A, Error> {
        let node = self.any_node();
        let response = self.call(node, call, request).await;
        response.inspect_err(|error| self.tolerate(error, expected))
    }

    /// Sends a transaction. A single step without comparisons is sent as a plain request.
    pub async fn send(&mut self, node: u32, txn: &TxnRequest) -> Result<TxnResponse, Error> {
        let ([], [step]) = (&txn.compare[..], &txn.success[..]) else {
            return self.call(node, Call::TXN, txn).await;
        };
        let mut response = ResponseOp::default();
        let header = if let Some(range) = &step.request_range {
            let reply = self.call(node, Call::RANGE, range).await?;
            response.response_range.insert(reply.into()).header.take()
        } else if let Some(put) = &step.request_put {
            let reply = self.call(node, Call::PUT, put).await?;
            response.response_put.insert(reply.into()).header.take()
        } else if let Some(delete) = &step.request_delete_range {
            let reply = self.call(node, Call::DELETE_RANGE, delete).await?;
            let reply = response.response_delete_range.insert(reply.into());
            reply.header.take()
        } else {
            return self.call(node, Call::TXN, txn).await;
        };
        Ok(TxnResponse {
            header,
            succeeded: true,
            responses: vec![response],
        })
    }

    /// Sends and records a transaction. Returns the revision of its response.
    pub async fn transact(&mut self, node: u32, txn: TxnRequest) -> Result<i64, Error> {
        self.channel(node).await?;
        let invocation = {
            let book = self.book.open();
            let after = book.newest;
            let compacted = book.compacted;
            Invocation {
                txn,
                after,
                compacted,
            }
        };
        let sent = self.world.now();
        match self.send(node, &invocation.txn).await {
            Ok(response) => {
                let revision = revision_of(&response.header);
                self.saw(revision);
                let mut steps = invocation.txn.success.iter();
                if steps.any(|step| step.request_put.is_some()) {
                    self.book.open().writes.push((revision, sent));
                }
                self.book.open().completed.push(Completion {
                    invocation,
                    node,
                    revision,
                    response,
                });
                Ok(revision)
            }
            Err(error) => {
                if is_open(&error) {
                    self.book.open().unanswered.push(invocation);
                }
                Err(error)
            }
        }
    }
}
