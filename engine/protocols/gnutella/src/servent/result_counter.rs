//! Result counting, which determines when a search is satisfied.

use super::queries::DEFAULT_RESPONSE_FILES;
use crate::hosts::Scope;
use holdfast_planted::planted;
use std::net::Ipv4Addr;

/// The minimum number of hosts needed to satisfy a search, so that one spammer cannot end it.
const MIN_HOSTS: usize = 5;
/// The maximum number of distinct hosts tracked.
const MAX_HOSTS: usize = 512;

#[derive(Debug)]
pub(super) struct ResultCounter {
    pub target: usize,
    /// The number of results that count towards the target.
    pub counted: usize,
    /// The hosts that responded, each with its result count.
    hosts: Vec<(Ipv4Addr, usize)>,
    /// The maximum number of results counted per host.
    share: usize,
}

impl ResultCounter {
    pub fn new(target: usize) -> ResultCounter {
        let share = if planted!("spam-counted") {
            usize::MAX
        } else {
            target.div_ceil(MIN_HOSTS)
        };
        ResultCounter {
            target,
            counted: 0,
            hosts: Vec::new(),
            share,
        }
    }

    pub fn is_enough(&self) -> bool {
        self.counted >= self.target
    }

    /// Counts a host's results. Returns false if a public host has sent more than a well-behaved servent would.
    pub fn add(&mut self, host: Ipv4Addr, results: usize) -> bool {
        // Private addresses cannot be verified, so they all count as one host.
        let is_public = Scope::of(host) == Some(Scope::World);
        let host = if is_public {
            host
        } else {
            Ipv4Addr::UNSPECIFIED
        };
        let known = self.hosts.iter().position(|(known, _)| *known == host);
        if known.is_none() {
            if results == 0 || self.hosts.len() == MAX_HOSTS {
                return true;
            }
            self.hosts.push((host, 0));
        }
        let index = known.unwrap_or(self.hosts.len() - 1);
        let before = self.hosts[index].1;
        self.hosts[index].1 += results;
        self.counted += (before + results).min(self.share) - before.min(self.share);
        !is_public || before < self.target.max(DEFAULT_RESPONSE_FILES.into())
    }
}
