//! The count of results that decides when a search has enough.

use super::queries::USUAL_ANSWER;
use crate::{Mutant, hosts::Scope};
use holdfast_planted::planted;
use std::net::Ipv4Addr;

/// It takes at least so many hosts to satisfy a search, so that a spammer cannot end it.
const LEAST_HOSTS: usize = 5;
/// The most hosts that are told apart.
const MAX_HOSTS: usize = 512;

#[derive(Debug)]
pub(super) struct Tally {
    pub wanted: usize,
    /// The results that count.
    pub counted: usize,
    /// The hosts that have answered, and the number of their results.
    hosts: Vec<(Ipv4Addr, usize)>,
    /// The most results of one host that count.
    share: usize,
}

impl Tally {
    pub fn new(wanted: usize, mutant: Option<Mutant>) -> Tally {
        let share = if planted!(mutant, SpamCounted) {
            usize::MAX
        } else {
            wanted.div_ceil(LEAST_HOSTS)
        };
        Tally {
            wanted,
            counted: 0,
            hosts: Vec::new(),
            share,
        }
    }

    pub fn is_enough(&self) -> bool {
        self.counted >= self.wanted
    }

    /// Counts the results of a host. Returns false if a public host has sent more than any servent answers with.
    pub fn add(&mut self, host: Ipv4Addr, results: usize) -> bool {
        // Nobody can check a private address, so all of them count as one host.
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
        let place = known.unwrap_or(self.hosts.len() - 1);
        let before = self.hosts[place].1;
        self.hosts[place].1 += results;
        self.counted += (before + results).min(self.share) - before.min(self.share);
        !is_public || before < self.wanted.max(USUAL_ANSWER.into())
    }
}
