//! `engine kv lock`: holds a lock while a command runs.

use super::{Connection, Failure};
use clap::Args;
use holdfast_api::ProblemKind;
use holdfast_cli::os::{child::Child, stop_signal};
use holdfast_client::{Client, Condition, wire::Consistency};
use holdfast_host::{
    Host, Moment,
    race::{First, first},
};
use holdfast_kv::api::leases::{
    self, Grant, GrantRequest, LeaseRequest, LockReply, LockRequest, Renew, Revoke, Time,
};
use holdfast_units::parse_duration;
use std::{ffi::OsString, time::Duration};

/// The maximum time that one request waits for the lock.
const MAX_REQUEST_WAIT: Duration = Duration::from_secs(1);
/// The interval for polling the child process.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval for polling the lock's key.
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Acquire a lock and hold it while a command runs, or until Ctrl-C.
///
/// The command receives HOLDFAST_LOCK_KEY and HOLDFAST_LOCK_FENCE, a fencing token that increases with each holder. The
/// command is killed if the lock is lost or this process dies; so are its children, unless standard input is a
/// terminal. `etcdctl lock NAME` takes the same lock.
#[derive(Debug, Args)]
pub struct Lock {
    /// The lock name
    name: String,
    /// Time after which the lock is released if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_time)]
    ttl: Duration,
    /// Fail if the lock is not acquired within this time
    #[arg(long, value_name = "DURATION", value_parser = parse_time)]
    wait: Option<Duration>,
    /// The command and its arguments. Its exit code is passed through
    #[arg(trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// Parses a duration such as `10s`. A bare number means seconds, as in etcdctl.
fn parse_time(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().map(Duration::from_secs);
    seconds.or_else(|_| parse_duration(text))
}

fn lost(reason: &str) -> Failure {
    Failure::Incomplete(format!("lost the lock: {reason}"))
}

impl Lock {
    /// Returns the exit code.
    pub(super) async fn run(self, host: &Host, connection: &Connection) -> Result<u8, Failure> {
        let client = connection.client(host).await?;
        let requested_at = host.now();
        let ttl = Time::Seconds(self.ttl.as_millis().div_ceil(1000) as u64);
        let granted = client.ask::<Grant>(&GrantRequest { ttl }).await?;
        let ttl = Duration::from_secs(granted.ttl);
        let lease = LeaseRequest {
            lease: granted.lease,
        };
        // Use a short timeout, so that an unresponsive node leaves time to try the others.
        let renewer = connection.client_within(host, ttl / 5).await?;
        let renewing = keep_alive(host, &renewer, &lease, ttl, requested_at);
        let ended = match first(self.hold(host, &client, &lease), renewing).await {
            First::One(ended) => ended,
            First::Other(reason) => return Err(lost(reason)),
        };
        if let Ok(Err(error)) = host.timeout(ttl, renewer.ask::<Revoke>(&lease)).await
            && error.problem_kind() != Some(ProblemKind::NotFound)
        {
            eprintln!("warning: the lock remains held until its lease expires: {error}");
        }
        ended
    }

    async fn hold(
        &self,
        host: &Host,
        client: &Client,
        lease: &LeaseRequest,
    ) -> Result<u8, Failure> {
        let mut stop = std::pin::pin!(stop_signal());
        let lock = match first(self.wait_for_turn(host, client, lease), &mut stop).await {
            First::One(lock) => lock?,
            First::Other(signal) => {
                return Err(Failure::Incomplete(format!(
                    "{signal} before the lock was acquired"
                )));
            }
        };
        match first(self.work(host, &lock, stop), deletion(host, client, &lock)).await {
            First::One(ended) => ended,
            First::Other(()) => Err(lost("its key was deleted, or its lease was revoked")),
        }
    }

    async fn work(
        &self,
        host: &Host,
        lock: &LockReply,
        mut stop: impl Future + Unpin,
    ) -> Result<u8, Failure> {
        let key = String::from_utf8_lossy(&lock.key.0).into_owned();
        let Some((program, arguments)) = self.command.split_first() else {
            println!("{key}");
            stop.await;
            return Ok(0);
        };
        let variables = [
            ("HOLDFAST_LOCK_KEY", key),
            ("HOLDFAST_LOCK_FENCE", lock.fence.to_string()),
        ];
        let mut child = Child::start(program, arguments, &variables)
            .map_err(|error| Failure::Incomplete(format!("{}: {error}", program.display())))?;
        let mut is_stopping = false;
        loop {
            if let Some(code) = child.ended()? {
                return Ok(code);
            }
            if is_stopping {
                host.sleep(POLL_INTERVAL).await;
            } else if host.timeout(POLL_INTERVAL, &mut stop).await.is_ok() {
                is_stopping = true;
                child.terminate()?;
            }
        }
    }

    async fn wait_for_turn(
        &self,
        host: &Host,
        client: &Client,
        LeaseRequest { lease }: &LeaseRequest,
    ) -> Result<LockReply, Failure> {
        // A lock request that times out deletes only a key that it created, so creating the key first preserves the
        // queue position.
        let key = format!("{}/{}", self.name, lease.trim_start_matches('0'));
        client
            .put_leased(key.as_bytes(), "", Condition::None, lease)
            .await?;
        let since = host.now();
        loop {
            let left = self
                .wait
                .map(|wait| wait.saturating_sub(host.now().since(since)));
            let request = LockRequest {
                name: self.name.clone().into(),
                lease: lease.clone(),
                wait: Some(Time::Text(format!(
                    "{}ms",
                    left.unwrap_or(MAX_REQUEST_WAIT)
                        .min(MAX_REQUEST_WAIT)
                        .as_millis()
                ))),
            };
            match client.ask::<leases::Lock>(&request).await {
                Err(error)
                    if error.problem_kind() == Some(ProblemKind::WrongStatus)
                        && left.is_none_or(|left| left > MAX_REQUEST_WAIT) => {}
                result => return Ok(result?),
            }
        }
    }
}

/// Completes when the lock's key is deleted.
async fn deletion(host: &Host, client: &Client, lock: &LockReply) {
    loop {
        host.sleep(KEY_POLL_INTERVAL).await;
        let found = client.get(&lock.key.0, None, Consistency::Linearizable);
        // If the read fails, rely on the lease to detect a lost lock.
        if let Ok(found) = found.await
            && found.is_none_or(|found| found.pair.create_revision != lock.fence)
        {
            return;
        }
    }
}

/// Keeps a lease alive. Returns a reason once the lease may have expired: `ttl` after the last successful renewal was
/// sent.
async fn keep_alive(
    host: &Host,
    client: &Client,
    lease: &LeaseRequest,
    ttl: Duration,
    mut sent: Moment,
) -> &'static str {
    loop {
        host.clock.sleep_until(sent.saturating_add(ttl / 3)).await;
        let now = host.now();
        match host
            .timeout(
                ttl.saturating_sub(now.since(sent)),
                client.ask::<Renew>(lease),
            )
            .await
        {
            Ok(Ok(_)) => sent = now,
            Ok(Err(error)) if error.problem_kind() == Some(ProblemKind::NotFound) => {
                return "its lease was revoked or has expired";
            }
            Ok(Err(_)) if now.since(sent) < ttl => host.sleep(POLL_INTERVAL).await,
            _ => return "its lease could not be renewed in time",
        }
    }
}
