//! The Lease service. Grants, renewals and revocations go through the log.

use super::{Caller, Etcd, Reply, ResponseSender, grpc::Requests, locked, watch::send};
use crate::etcd::{
    check::{Requirement, SINGLE, span},
    command::{Action, read},
};
use bytes::{Buf, Bytes};
use holdfast_api::Scope;
use holdfast_etcd::{Error, Method, messages::*};
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use rand_chacha::rand_core::Rng;
use std::time::Duration;

/// The maximum TTL in seconds, as in etcd.
pub(crate) const MAX_TTL: i64 = 9_000_000_000;
/// The maximum number of a stream's renewals batched into one command.
const RENEWALS: usize = 1024;

impl Etcd {
    pub(super) async fn lease(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        Ok(match method {
            Method::LeaseGrant => {
                let (revision, granted) = self.grant(caller, read(request)?).await?;
                self.reply(revision, &granted)
            }
            Method::LeaseRevoke => {
                let LeaseId { id } = read(request)?;
                self.reply(self.revoke(caller, id).await?, &Empty {})
            }
            Method::LeaseTimeToLive => {
                let (revision, response) = self.time_to_live(caller, read(request)?).await?;
                self.reply(revision, &response)
            }
            _ => {
                let store = self.leases_for(caller).await?;
                let ids = store.metadata.leases.ids(i64::MIN);
                let mut leases: Vec<_> = ids.map(|id| LeaseId { id }).collect();
                self.note_leases(&store);
                // As in etcd, the lease that expires first comes first.
                let lessor = locked(&self.lessor);
                leases.sort_by_cached_key(|lease| lessor.left(lease.id, Duration::ZERO));
                drop(lessor);
                let header = None;
                self.reply(store.revision(), &LeaseLeasesResponse { header, leases })
            }
        })
    }

    /// Grants a lease. Also returns the store's revision.
    pub(crate) async fn grant(
        &self,
        caller: &Caller,
        request: LeaseGrantRequest,
    ) -> Result<(u64, LeaseResponse), Error> {
        caller.check_some(Scope::KV_WRITE)?;
        if request.ttl > MAX_TTL {
            return Err(Error::LEASE_TTL_TOO_LARGE);
        }
        // A shorter lease would not survive an election.
        let min_ttl = (self.parts.election_timeout * 3 / 2)
            .as_millis()
            .div_ceil(1000);
        let ttl = request.ttl.max(min_ttl as i64);
        let id = match request.id {
            0 => (locked(&self.rng).next_u64() >> 1).max(1) as i64,
            chosen => chosen,
        };
        let action = Action::Grant {
            id,
            ttl: ttl as u64,
        };
        let applied = self.replicate(&caller.principal, action, &[]).await?;
        let header = None;
        Ok((applied.revision, LeaseResponse { header, id, ttl }))
    }

    /// Revokes a lease. Returns the store's revision.
    pub(crate) async fn revoke(&self, caller: &Caller, id: i64) -> Result<u64, Error> {
        if caller.identity.is_some() {
            caller.check_some(Scope::KV_WRITE)?;
            caller.check_scope(&self.current().await?, Requirement::Lease(id))?;
        }
        let applied = self
            .replicate(&caller.principal, Action::Revoke { id }, &[])
            .await?;
        Ok(applied.revision)
    }

    /// Renews leases. Returns the store's revision and each lease's TTL, or 0 if it no longer exists.
    pub(crate) async fn renew(
        &self,
        caller: &Caller,
        ids: Vec<i64>,
    ) -> Result<(u64, Vec<i64>), Error> {
        caller.check_some(Scope::KV_WRITE)?;
        self.check_renewal(caller, &ids).await?;
        let mut applied = self
            .replicate(&caller.principal, Action::Renew(ids), &[])
            .await?;
        let times = std::iter::from_fn(|| applied.response.try_get_i64_le().ok()).collect();
        Ok((applied.revision, times))
    }

    /// Requires write permission on the keys of each lease. The check precedes the proposal, because members of older
    /// releases apply any user's renewal.
    async fn check_renewal(&self, caller: &Caller, ids: &[i64]) -> Result<(), Error> {
        let all = Bytes::from_static(&[0]);
        let is_unrestricted =
            matches!(self.parts.pulse.users().rights(&caller.principal), Ok(None));
        if is_unrestricted && caller.has_scope(PermissionType::WRITE, &span(&all, &all)) {
            return Ok(());
        }

        let store = self.current().await?;
        ids.iter().try_for_each(|&id| {
            store.allow(&caller.principal, Requirement::Lease(id))?;
            caller.check_scope(&store, Requirement::Lease(id))
        })
    }

    /// Checks that the client may read leases, and returns an up-to-date snapshot.
    pub(crate) async fn leases_for(&self, caller: &Caller) -> Result<Kv, Error> {
        (caller.check_some(Scope::KV_READ)).or_else(|_| caller.check_some(Scope::KV_WRITE))?;
        let store = self.current().await?;
        store.metadata.users.check_known(&caller.principal)?;
        Ok(store)
    }

    pub(crate) async fn time_to_live(
        &self,
        caller: &Caller,
        request: LeaseTimeToLiveRequest,
    ) -> Result<(u64, LeaseTimeToLiveResponse), Error> {
        let store = self.leases_for(caller).await?;
        let mut response = LeaseTimeToLiveResponse {
            id: request.id,
            ttl: -1,
            ..LeaseTimeToLiveResponse::default()
        };
        if let Some(lease) = store.metadata.leases.get(request.id) {
            let now = self.note_leases(&store);
            let left = locked(&self.lessor).left(request.id, now);
            let left = left.map_or(0, |left| left.as_secs());
            // Report less than the full TTL, regardless of the drift margin: some time has passed since the renewal.
            response.ttl = left.min(lease.ttl.saturating_sub(1)) as i64;
            response.granted_ttl = lease.ttl as i64;
            for key in lease.keys.iter().filter(|_| request.keys) {
                store.allow(&caller.principal, Requirement::Read(key, &SINGLE))?;
                caller.check_scope(&store, Requirement::Read(key, &SINGLE))?;
                response.keys.push(key.clone());
            }
        }
        Ok((store.revision(), response))
    }

    /// Starts the timers for new grants and renewals in `store`. Returns the current time.
    pub(super) fn note_leases(&self, store: &Kv) -> Duration {
        let now = Duration::from_nanos(if planted!("lease-on-wall-clock") {
            self.host.unix_time().as_nanos()
        } else {
            self.host.now().as_nanos()
        });
        let mut lessor = locked(&self.lessor);
        let leases = &store.metadata.leases;
        let leads = self.parts.pulse.leader() == Some(self.parts.node);
        if planted!("new-leader-forgets-leases") && !leads {
            lessor.overlook(leases)
        } else if planted!("lease-ignores-drift") {
            lessor.observe(leases, now, 0)
        } else {
            lessor.observe(leases, now, self.parts.drift_ppm)
        }
        now
    }

    pub(super) fn keep_alive(&self, caller: Caller, requests: Requests) -> Result<Reply, Error> {
        self.stream("etcd-keep-alive", caller, async |etcd, caller, out| {
            etcd.keep_renewing(&caller, requests, &out).await
        })
    }

    async fn keep_renewing(
        &self,
        caller: &Caller,
        mut requests: Requests,
        out: &ResponseSender,
    ) -> Result<(), Error> {
        while let Some(request) = requests.next().await? {
            let mut ids = vec![read::<LeaseId>(&request)?.id];
            while ids.len() < RENEWALS
                && let Some(request) = requests.waiting().await?
            {
                ids.push(read::<LeaseId>(&request)?.id);
            }
            let (revision, times) = self.renew(caller, ids.clone()).await?;
            let responses = ids.into_iter().zip(times).map(|(id, ttl)| {
                let header = None;
                self.reply(revision, &LeaseResponse { header, id, ttl })
            });
            send(out, [responses.collect::<Vec<_>>().concat().into()]).await?;
        }
        Ok(())
    }
}
