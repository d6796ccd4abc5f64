//! Operations on leases. They live so long that none expires during the test.

use super::Pair;
use holdfast_etcd::{Call, messages::*};

/// The longest life that etcd grants, in seconds.
const LONGEST: i64 = 9_000_000_000;

impl Pair {
    pub(super) async fn use_leases(&mut self) {
        let id = self.generator.lease();
        match self.generator.below(12) {
            0..4 => {
                let ttl = self.generator.pick(&[3_600, 86_400, 1 << 30, LONGEST + 1]);
                self.both(Call::LEASE_GRANT, &LeaseGrantRequest { ttl, id })
                    .await;
            }
            4 | 5 => self.both(Call::LEASE_REVOKE, &LeaseId { id }).await,
            6 => self.both(Call::LEASE_KEEP_ALIVE, &LeaseId { id }).await,
            7 => {
                // etcd lists them by the time that they have left.
                let sort = |_: &Empty, reply: &mut LeaseLeasesResponse| {
                    reply.leases.sort_by_key(|lease| lease.id)
                };
                let _ = self.both_with(Call::LEASE_LEASES, &Empty {}, sort).await;
            }
            _ => {
                let request = LeaseTimeToLiveRequest {
                    id,
                    keys: !self.generator.one_in(4),
                };
                let _ = self
                    .both_with(Call::LEASE_TIME_TO_LIVE, &request, settle)
                    .await;
            }
        }
    }

    /// Leases that may expire at once, and those whose ids the server chooses. No other operation may follow.
    pub(super) async fn grant_odd_leases(&mut self) {
        for ttl in [LONGEST, 3, 1, 0, -1] {
            let request = LeaseGrantRequest { ttl, id: 0 };
            let hide = |_: &_, reply: &mut LeaseResponse| reply.id = reply.id.signum();
            let _ = self.both_with(Call::LEASE_GRANT, &request, hide).await;
        }
    }
}

/// The time that is left only has to be plausible. etcd takes the keys from a hash map.
fn settle(_: &LeaseTimeToLiveRequest, reply: &mut LeaseTimeToLiveResponse) {
    if reply.ttl > 0 && (0..600).contains(&(reply.granted_ttl - reply.ttl)) {
        reply.ttl = reply.granted_ttl;
    }
    reply.keys.sort();
}
