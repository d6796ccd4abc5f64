//! Rate limiting, with one token bucket per client.
//!
//! A bucket is stored as a single timestamp: the time at which it will be full again (the *theoretical arrival time* of
//! the generic cell rate algorithm, ITU-T I.371). Refilling is therefore implicit, and full buckets can be discarded.

use crate::{
    auth::Actor,
    protocol::problem::{Problem, ProblemKind},
};
use holdfast_host::{Host, Moment};
use holdfast_secrets::api_key::KeyId;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
    sync::Mutex,
    time::Duration,
};

/// The maximum number of buckets. Any further clients share one overflow bucket.
const MAX_CLIENTS: usize = 16 << 10;
/// The policy's name in headers.
const POLICY: &str = "requests";
const RATE_LIMIT: HeaderName = HeaderName::from_static("ratelimit");
const RATE_LIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// The owner of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    Key(KeyId),
    Address(IpAddr),
    /// All clients in the overflow bucket.
    Others,
}

/// A per-client rate limiter.
pub struct RateLimiter {
    host: Host,
    /// The refill time per token, in nanoseconds.
    token: u64,
    /// Tokens in a full bucket.
    burst: u64,
    buckets: Mutex<Buckets>,
}

#[derive(Default)]
struct Buckets {
    /// The time at which each bucket is full again.
    full_at: BTreeMap<Client, Moment>,
    /// The earliest time of the next sweep for full buckets.
    sweep_at: Moment,
}

/// A client's rate-limit status after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The number of requests remaining.
    remaining: u64,
    /// The time until the bucket is full.
    full_in: Duration,
    /// The time until a token is available, if the request was rejected.
    retry_in: Option<Duration>,
}

impl RateLimiter {
    /// Limits each client to `rate` requests per second, with bursts of `burst` (default: `rate`). Returns `None` if
    /// `rate` is 0, which means unlimited.
    pub fn new(host: &Host, rate: u64, burst: Option<u64>) -> Option<RateLimiter> {
        (rate > 0).then(|| RateLimiter {
            host: host.clone(),
            token: 1_000_000_000 / rate,
            burst: burst.unwrap_or(rate).max(1),
            buckets: Mutex::default(),
        })
    }

    /// Takes a token from the bucket of the client's API key, or of its address if it has no key.
    pub fn take(&self, actor: Actor, address: IpAddr) -> Standing {
        let client = match actor {
            Actor::Key(id) => Client::Key(id),
            Actor::Anonymous => Client::Address(network(address)),
        };
        let now = self.host.now();
        let mut buckets = self.buckets.lock().expect("lock poisoned");
        let client = buckets.admit(client, now, self.capacity());
        let full_at = buckets
            .full_at
            .get(&client)
            .copied()
            .unwrap_or(now)
            .max(now);
        let next_full_at = full_at.saturating_add(Duration::from_nanos(self.token));
        let over = next_full_at.since(now).saturating_sub(self.capacity());
        let (full_at, retry_in) = if over.is_zero() {
            (next_full_at, None)
        } else {
            (full_at, Some(over))
        };
        buckets.full_at.insert(client, full_at);
        let full_in = full_at.since(now);
        let left = self.capacity().saturating_sub(full_in).as_nanos() as u64;
        Standing {
            remaining: left / self.token,
            full_in,
            retry_in,
        }
    }

    /// Returns the time that an empty bucket takes to refill.
    fn capacity(&self) -> Duration {
        Duration::from_nanos(self.token.saturating_mul(self.burst))
    }

    /// Writes the rate-limit headers (draft-ietf-httpapi-ratelimit-headers-10).
    pub fn write_headers(&self, status: Standing, headers: &mut HeaderMap) {
        let window = seconds(self.capacity());
        let policy = format!("\"{POLICY}\";q={};w={window}", self.burst);
        let state = format!(
            "\"{POLICY}\";r={};t={}",
            status.remaining,
            seconds(status.full_in)
        );
        for (name, text) in [(RATE_LIMIT_POLICY, policy), (RATE_LIMIT, state)] {
            headers.insert(
                name,
                HeaderValue::from_str(&text).expect("the header is ASCII"),
            );
        }
    }
}

impl Standing {
    /// Fails with 429 if the client had no token left.
    pub fn check(&self) -> Result<(), Problem> {
        let Some(retry_in) = self.retry_in else {
            return Ok(());
        };
        let seconds = seconds(retry_in);
        let detail = format!("too many requests; retry in {seconds} s");
        Err(Problem::new(ProblemKind::RateLimited, detail)
            .with("retry_after_ms", retry_in.as_millis() as u64)
            .with_header(header::RETRY_AFTER, seconds.into()))
    }
}

impl Buckets {
    /// Returns the bucket for `client`: its own if there is room, otherwise the overflow bucket.
    fn admit(&mut self, client: Client, now: Moment, capacity: Duration) -> Client {
        if self.full_at.len() < MAX_CLIENTS || self.full_at.contains_key(&client) {
            return client;
        }
        if now >= self.sweep_at {
            self.full_at.retain(|_, full_at| *full_at > now);
            // Throttle sweeps, so that a flood of clients does not cause a full scan per request.
            self.sweep_at = now.saturating_add(capacity.clamp(MIN_SWEEP, MAX_SWEEP));
        }
        if self.full_at.len() < MAX_CLIENTS {
            client
        } else {
            Client::Others
        }
    }
}

/// The lower bound of the sweep interval.
const MIN_SWEEP: Duration = Duration::from_millis(100);
/// The upper bound of the sweep interval.
const MAX_SWEEP: Duration = Duration::from_secs(10);

/// Returns the address that identifies a client. For IPv6 this is the /64 prefix, because a client can use any address
/// in it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
    }
}

/// Returns the duration in whole seconds, rounded up.
fn seconds(duration: Duration) -> u64 {
    duration.as_secs() + u64::from(duration.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_host::{Clock, Sleep, UnixTime, tokio_host};
    use std::sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    };

    /// A clock that is advanced by hand.
    #[derive(Default)]
    struct ByHand(AtomicU64);

    impl Clock for ByHand {
        fn now(&self) -> Moment {
            Moment::from_nanos(self.0.load(Ordering::Relaxed))
        }
        fn unix_time(&self) -> UnixTime {
            UnixTime::from_nanos(0)
        }
        fn sleep_until(&self, _: Moment) -> Sleep {
            unreachable!("nothing sleeps here")
        }
    }

    fn check(rate: u64, burst: u64, test: impl FnOnce(&RateLimiter, &ByHand)) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .expect("a runtime");
        let mut host = tokio_host::host(".".into(), runtime.handle().clone());
        let clock = Arc::new(ByHand::default());
        host.clock = clock.clone();
        let limiter = RateLimiter::new(&host, rate, Some(burst));
        test(&limiter.expect("it limits"), &clock);
    }

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from(number).into()
    }

    #[test]
    fn token_bucket_enforces_burst_and_refill_rate() {
        check(10, 3, |limiter, clock| {
            let take = || limiter.take(Actor::Anonymous, address(1));
            for left in [2, 1, 0] {
                let status = take();
                assert_eq!((status.remaining, status.check()), (left, Ok(())));
            }
            let rejected = take();
            assert_eq!(rejected.retry_in, Some(Duration::from_millis(100)));
            let problem = rejected.check().expect_err("refused");
            assert_eq!(problem.extra["retry_after_ms"], 100);
            assert!(
                limiter.take(Actor::Anonymous, address(2)).check().is_ok(),
                "another's is full"
            );
            clock.0.fetch_add(99_999_999, Ordering::Relaxed);
            assert_eq!(
                take().retry_in,
                Some(Duration::from_nanos(1)),
                "a rejection costs nothing"
            );
            clock.0.fetch_add(1, Ordering::Relaxed);
            assert_eq!(take().retry_in, None);
            // However long nobody asks, there is no more in it than it holds.
            clock.0.fetch_add(3_600_000_000_000, Ordering::Relaxed);
            assert_eq!((0..9).filter(|_| take().retry_in.is_none()).count(), 3);
        });
    }

    #[test]
    fn ratelimit_headers_report_policy_and_remaining_quota() {
        check(2, 5, |limiter, _| {
            let mut headers = HeaderMap::new();
            let status = limiter.take(Actor::Anonymous, address(1));
            limiter.write_headers(status, &mut headers);
            assert_eq!(headers["ratelimit-policy"], "\"requests\";q=5;w=3");
            assert_eq!(headers["ratelimit"], "\"requests\";r=4;t=1");
        });
    }

    #[test]
    fn clients_beyond_the_limit_share_one_bucket() {
        check(1, 2, |limiter, clock| {
            let take = |number: usize| {
                limiter
                    .take(Actor::Anonymous, address(number as u32))
                    .retry_in
            };
            assert!((0..MAX_CLIENTS).all(|number| take(number).is_none()));
            let new_clients =
                (MAX_CLIENTS..MAX_CLIENTS + 100).filter(|number| take(*number).is_none());
            assert_eq!(new_clients.count(), 2);
            assert_eq!(
                take(0),
                None,
                "who was there before has a bucket of their own"
            );
            let bucket_count = || limiter.buckets.lock().expect("unpoisoned").full_at.len();
            assert_eq!(bucket_count(), MAX_CLIENTS + 1);
            clock.0.fetch_add(11_000_000_000, Ordering::Relaxed);
            assert_eq!(take(MAX_CLIENTS), None);
            assert_eq!(bucket_count(), 1, "those that were full are forgotten");
        });
    }

    #[test]
    fn clients_are_keyed_by_ipv4_address_or_ipv6_64_bit_prefix() {
        let of = |text: &str| network(text.parse().expect("an address")).to_string();
        assert_eq!(of("10.1.2.3"), "10.1.2.3");
        assert_eq!(of("::ffff:10.1.2.3"), "10.1.2.3");
        assert_eq!(of("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
    }
}
