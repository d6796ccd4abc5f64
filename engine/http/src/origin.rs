//! Origins and their rate limits.

use crate::{FetchError, Stage};
use holdfast_host::{Host, Moment, UnixTime};
use holdfast_planted::planted;
use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Notify, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use url::Url;

/// A URL scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Plaintext HTTP.
    Http,
    /// HTTP over TLS.
    Https,
}

impl Scheme {
    /// Returns the scheme as written in a URL.
    pub fn as_str(self) -> &'static str {
        match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
        }
    }

    /// Returns the scheme's default port.
    pub fn default_port(self) -> u16 {
        match self {
            Scheme::Http => 80,
            Scheme::Https => 443,
        }
    }
}

/// A scheme, host and port (RFC 6454, section 4). Connections and rate limits are keyed by origin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    host: Arc<str>,
    port: u16,
    scheme: Scheme,
}

impl Origin {
    /// Returns the origin of an http or https URL.
    ///
    /// # Errors
    /// Returns [`FetchError::UnsupportedScheme`] for any other URL.
    pub fn of(url: &Url) -> Result<Origin, FetchError> {
        let scheme = match url.scheme() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            other => {
                return Err(FetchError::UnsupportedScheme {
                    scheme: other.to_owned(),
                });
            }
        };
        let host = url.host_str().ok_or_else(|| FetchError::InvalidUrl {
            detail: "it has no host".to_owned(),
        })?;
        Ok(Origin {
            host: host.into(),
            port: url.port().unwrap_or(scheme.default_port()),
            scheme,
        })
    }

    /// Returns the scheme.
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// Returns the host as serialized by the URL standard: in lower case, with IPv6 addresses in brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the host for name resolution and TLS, without the brackets around an IPv6 address.
    pub(crate) fn bare_host(&self) -> &str {
        self.host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
            .unwrap_or(&self.host)
    }

    /// Returns the value for the `Host` header and HTTP/2's `:authority`. The scheme's default port is omitted.
    pub(crate) fn authority(&self) -> String {
        if self.port == self.scheme.default_port() {
            self.host.to_string()
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme.as_str(), self.authority())
    }
}

/// Whether connections of an origin are shared between requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// Not known yet: the first request connects while the others wait for the result.
    Unknown,
    /// HTTP/2: all requests share one connection.
    Shared,
    /// HTTP/1, or the last connection attempt failed: each request connects independently.
    Single,
}

/// The state of one origin.
pub(crate) struct OriginState {
    pace: Mutex<Pace>,
    /// One permit for each request that is in flight or next in line.
    slots: Arc<Semaphore>,
    /// Held by the request that is waiting for the gap to elapse and, if the gap is non-zero, until it is sent. Other
    /// requests queue for it in FIFO order.
    first: Arc<tokio::sync::Mutex<()>>,
    /// Notified when the rate limit changes.
    changed: Notify,
    waiting: AtomicUsize,
    /// Held while an HTTP/2 connection is being established.
    pub connecting: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug)]
struct Pace {
    gap: Duration,
    has_own_gap: bool,
    /// The longest gap that any request has specified.
    requested: Duration,
    last_start: Option<Moment>,
    /// The last start time on the wall clock. Used only by a planted bug.
    last_wall_start: Option<UnixTime>,
    blocked_until: Moment,
    sharing: Sharing,
}

impl Pace {
    /// Returns the earliest start time for the next request, given that request's own gap.
    fn due(&self, own: Duration) -> Moment {
        let gap = self.gap.max(own);
        let after_gap = self
            .last_start
            .map_or(Moment::ORIGIN, |start| start.saturating_add(gap));
        after_gap.max(self.blocked_until)
    }
}

/// The interval at which the planted bug polls the wall clock.
const LOOK_AT_WALL: Duration = Duration::from_millis(20);

impl Pace {
    /// Planted bug: computes the wait from the wall clock.
    fn wait_by_wall_clock(&mut self, host: &Host, own: Duration) -> Duration {
        let now = host.unix_time();
        let due = self.last_wall_start.map_or(0, |start| {
            let gap = self.gap.max(own);
            start.as_nanos().saturating_add(gap.as_nanos() as u64)
        });
        let wait = Duration::from_nanos(due.saturating_sub(now.as_nanos()));
        // Poll repeatedly, as any code that relies on the wall clock must.
        let wait = wait.min(LOOK_AT_WALL);
        let wait = wait.max(self.blocked_until.since(host.now()));
        if wait.is_zero() {
            self.last_wall_start = Some(now);
        }
        wait
    }
}

/// A permit to send a request: one of the origin's slots, released on drop.
pub(crate) struct OriginPermit {
    origin: Arc<OriginState>,
    _slot: OwnedSemaphorePermit,
    /// Keeps the next request's gap from starting until this request is sent, so that connection setup time cannot
    /// shorten the interval between the two.
    first: Option<OwnedMutexGuard<()>>,
}

impl OriginPermit {
    /// Records that the request is being sent, which starts the gap.
    pub fn start(&mut self, now: Moment) {
        self.origin.pace().last_start = Some(now);
        self.first = None;
    }
}

/// A guard that decrements the count of waiters when the wait ends for any reason.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl OriginState {
    fn new(gap: Duration, max_concurrent: usize) -> Self {
        OriginState {
            pace: Mutex::new(Pace {
                gap,
                has_own_gap: false,
                requested: Duration::ZERO,
                last_start: None,
                last_wall_start: None,
                blocked_until: Moment::ORIGIN,
                sharing: Sharing::Unknown,
            }),
            slots: Arc::new(Semaphore::new(max_concurrent)),
            first: Arc::default(),
            changed: Notify::new(),
            waiting: AtomicUsize::new(0),
            connecting: tokio::sync::Mutex::new(()),
        }
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn sharing(&self) -> Sharing {
        self.pace().sharing
    }

    pub fn set_sharing(&self, sharing: Sharing) {
        self.pace().sharing = sharing;
    }

    /// Waits in FIFO order for a slot, and then for the longer of the origin's gap and the request's gap. Dropping the
    /// future removes it from the queue.
    pub async fn turn(
        self: &Arc<Self>,
        host: &Host,
        gap: Duration,
        timeout: Duration,
        max_waiting: usize,
    ) -> Result<OriginPermit, FetchError> {
        let waiting = Waiting(&self.waiting);
        if self.waiting.fetch_add(1, Ordering::Relaxed) >= max_waiting {
            return Err(FetchError::Busy {
                detail: "too many queued requests for this origin",
            });
        }
        let turn = host
            .timeout(timeout, self.take_turn(host, gap))
            .await
            .map_err(|_| FetchError::Timeout {
                stage: Stage::Queue,
                after: timeout,
            });
        drop(waiting);
        turn
    }

    async fn take_turn(self: &Arc<Self>, host: &Host, gap: Duration) -> OriginPermit {
        let slot = self.slots.clone().acquire_owned().await;
        let slot = slot.expect("the semaphore is never closed");
        let first = self.first.clone().lock_owned().await;
        loop {
            let wait = {
                let mut pace = self.pace();
                let now = host.now();
                let wait = if planted!("gap-by-wall-clock") {
                    pace.wait_by_wall_clock(host, gap)
                } else {
                    pace.due(gap).since(now)
                };
                if wait.is_zero() {
                    pace.last_start = Some(now);
                    pace.requested = pace.requested.max(gap);
                    return OriginPermit {
                        origin: self.clone(),
                        _slot: slot,
                        first: (!pace.gap.max(gap).is_zero()).then_some(first),
                    };
                }
                wait
            };
            // Recompute the due time after either outcome, because it may have changed.
            let _ = host.timeout(wait, self.changed.notified()).await;
        }
    }
}

/// A bounded map of tracked origins.
pub(crate) struct Origins {
    map: Mutex<BTreeMap<Origin, Arc<OriginState>>>,
    max_origins: usize,
    max_concurrent: usize,
    default_gap: Duration,
}

impl Origins {
    pub fn new(max_origins: usize, max_concurrent: usize, default_gap: Duration) -> Self {
        Origins {
            map: Mutex::default(),
            max_origins,
            max_concurrent,
            default_gap,
        }
    }

    /// Returns the state of `origin`, creating it if necessary.
    pub fn get(&self, origin: &Origin, now: Moment) -> Result<Arc<OriginState>, FetchError> {
        let mut map = self.map.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(state) = map.get(origin) {
            return Ok(state.clone());
        }
        if map.len() >= self.max_origins {
            evict(&mut map, now);
            if map.len() >= self.max_origins {
                return Err(FetchError::Busy {
                    detail: "too many active or rate-limited origins",
                });
            }
        }
        let state = Arc::new(OriginState::new(self.default_gap, self.max_concurrent));
        map.insert(origin.clone(), state.clone());
        Ok(state)
    }

    pub fn set_gap(&self, origin: &Origin, gap: Duration, now: Moment) -> Result<(), FetchError> {
        let state = self.get(origin, now)?;
        {
            let mut pace = state.pace();
            pace.gap = gap;
            pace.has_own_gap = true;
        }
        state.changed.notify_one();
        Ok(())
    }

    pub fn block_until(
        &self,
        origin: &Origin,
        until: Moment,
        now: Moment,
    ) -> Result<(), FetchError> {
        let state = self.get(origin, now)?;
        let mut pace = state.pace();
        pace.blocked_until = pace.blocked_until.max(until);
        drop(pace);
        state.changed.notify_one();
        Ok(())
    }

    pub fn len(&self) -> usize {
        self.map
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .len()
    }
}

/// Evicts idle origins that have no pending delay. Those with the default gap go first, so that a custom gap is kept as
/// long as possible.
fn evict(map: &mut BTreeMap<Origin, Arc<OriginState>>, now: Moment) {
    for may_have_own_gap in [false, true] {
        let before = map.len();
        map.retain(|_, state| {
            let pace = *state.pace();
            let is_idle = Arc::strong_count(state) == 1 && pace.due(pace.requested) <= now;
            !is_idle || (pace.has_own_gap && !may_have_own_gap)
        });
        if map.len() < before {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(text: &str) -> Origin {
        Origin::of(&Url::parse(text).expect("a URL")).expect("a web URL")
    }

    #[test]
    fn an_origin_is_scheme_host_and_port() {
        assert_eq!(origin("http://a.test:80/x"), origin("http://A.TEST/y?z#f"));
        assert_ne!(origin("http://a.test/"), origin("https://a.test/"));
        assert_ne!(origin("http://a.test/"), origin("http://a.test:81/"));
        let six = origin("https://[2001:db8::1]:8443/");
        assert_eq!(six.bare_host(), "2001:db8::1");
        assert_eq!(six.to_string(), "https://[2001:db8::1]:8443");
        let mail = Origin::of(&Url::parse("mailto:a@b").expect("a URL"));
        assert_eq!(
            mail.expect_err("no origin of the web").name(),
            "unsupported-scheme"
        );
    }

    #[test]
    fn only_idle_origins_are_evicted_and_those_with_custom_delays_last() {
        let second = Duration::from_secs(1);
        let origins = Origins::new(3, 1, second);
        let at = |seconds: u64| Moment::from_nanos(seconds * 1_000_000_000);
        let in_use = origins
            .get(&origin("http://held.test"), at(0))
            .expect("room");
        origins
            .set_gap(&origin("http://slow.test"), 5 * second, at(0))
            .expect("room");
        origins
            .block_until(&origin("http://blocked.test"), at(9), at(0))
            .expect("room");
        // One is in use, one is blocked: the one with its own gap goes, as there is no other.
        origins
            .get(&origin("http://four.test"), at(1))
            .expect("room is made");
        assert_eq!(origins.len(), 3);
        // `four` is idle and has the default gap.
        origins
            .set_gap(&origin("http://five.test"), second, at(1))
            .expect("room is made");
        let six = origins
            .get(&origin("http://six.test"), at(1))
            .expect("room is made");
        let full = origins.get(&origin("http://seven.test"), at(1)).map(drop);
        assert_eq!(full.expect_err("nothing is idle").name(), "busy");
        origins
            .get(&origin("http://seven.test"), at(9))
            .expect("the block is over");
        drop((in_use, six));
    }
}
