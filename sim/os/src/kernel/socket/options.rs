//! Socket options.

use crate::kernel::{Direction, Result, errno, unsupported};
use holdfast_sim::full::Keepalive;
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET, c_int};
use std::{collections::BTreeMap, time::Duration};

/// The options that a program has set, by level and name, in the bytes that it has passed.
#[derive(Clone, Default)]
pub(super) struct Options(BTreeMap<(c_int, c_int), Vec<u8>>);

/// Returns the initial value of an option that is accepted.
fn initial(level: c_int, name: c_int) -> Result<Vec<u8>> {
    let value: c_int = match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => return Ok(vec![0; size_of::<libc::linger>()]),
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
            return Ok(vec![0; size_of::<libc::timeval>()]);
        }
        (SOL_SOCKET, libc::SO_BROADCAST | libc::SO_KEEPALIVE) => 0,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7200,
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,

        // The others have no effect. A closed port is free at once, and an open one is never shared.
        (SOL_SOCKET, libc::SO_REUSEADDR | libc::SO_REUSEPORT)
        | (IPPROTO_IPV6, libc::IPV6_V6ONLY) => 0,
        // Buffers and the timers of TCP are fixed, and no segment is delayed to be merged.
        (SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF) => 64 << 10,
        (IPPROTO_TCP, libc::TCP_NODELAY | libc::TCP_QUICKACK | libc::TCP_USER_TIMEOUT) => 0,
        // The network has no routers.
        (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => 64,
        (IPPROTO_IP, libc::IP_TOS) | (IPPROTO_IPV6, libc::IPV6_TCLASS) => 0,

        (IPPROTO_IP, libc::IP_ADD_MEMBERSHIP) | (IPPROTO_IPV6, libc::IPV6_ADD_MEMBERSHIP) => {
            return unsupported("multicast is not simulated");
        }
        _ => return unsupported(format!("option {name} of level {level} is not simulated")),
    };
    Ok(value.to_ne_bytes().into())
}

impl Options {
    pub fn get(&self, level: c_int, name: c_int) -> Result<Vec<u8>> {
        let value = self.0.get(&(level, name)).cloned();
        value.map_or_else(|| initial(level, name), Ok)
    }

    pub fn set(&mut self, level: c_int, name: c_int, value: &[u8]) -> Result<()> {
        let Some(value) = value.get(..initial(level, name)?.len()) else {
            return errno(libc::EINVAL);
        };
        let is_keepalive = matches!(
            (level, name),
            (
                IPPROTO_TCP,
                libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL | libc::TCP_KEEPCNT
            )
        );
        if is_keepalive && !(1..=i16::MAX.into()).contains(&c_int::from_ne_bytes(field(value, 0))) {
            return errno(libc::EINVAL);
        }
        self.0.insert((level, name), value.into());
        Ok(())
    }

    pub fn allows_broadcast(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_BROADCAST) != 0
    }

    pub fn keepalive(&self) -> Option<Keepalive> {
        let number = |name| self.number(IPPROTO_TCP, name);
        (self.number(SOL_SOCKET, libc::SO_KEEPALIVE) != 0).then(|| Keepalive {
            idle: Duration::from_secs(number(libc::TCP_KEEPIDLE).into()),
            interval: Duration::from_secs(number(libc::TCP_KEEPINTVL).into()),
            probes: number(libc::TCP_KEEPCNT),
        })
    }

    /// Returns whether lingering is on with a time of zero, which makes closing reset the stream.
    pub fn resets_on_close(&self) -> bool {
        let linger = self.0.get(&(SOL_SOCKET, libc::SO_LINGER));
        linger.is_some_and(|linger| field(linger, 0) != [0; 4] && field(linger, 1) == [0; 4])
    }

    pub fn timeout(&self, direction: Direction) -> Option<Duration> {
        let name = match direction {
            Direction::Read => libc::SO_RCVTIMEO,
            Direction::Write => libc::SO_SNDTIMEO,
        };
        let time = self.0.get(&(SOL_SOCKET, name))?;
        let seconds = Duration::from_secs(u64::from_ne_bytes(field(time, 0)));
        let timeout =
            seconds.saturating_add(Duration::from_micros(u64::from_ne_bytes(field(time, 1))));
        (!timeout.is_zero()).then_some(timeout)
    }

    fn number(&self, level: c_int, name: c_int) -> u32 {
        let value = self.get(level, name).expect("the option is accepted");
        u32::from_ne_bytes(field(&value, 0))
    }
}

/// Returns one field of a structure whose fields all have `N` bytes.
fn field<const N: usize>(bytes: &[u8], index: usize) -> [u8; N] {
    bytes.as_chunks().0[index]
}
