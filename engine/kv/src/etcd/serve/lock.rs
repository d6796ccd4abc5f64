//! The Lock and Election services.
//!
//! Each candidate has the key `<name>/<lease ID in hexadecimal>`. The oldest key holds the lock, and every other
//! candidate waits for its predecessor. etcd's client libraries implement the same protocol, so both kinds of client
//! can share a lock.

use super::{
    Caller, Etcd, Reply, ResponseSender,
    watch::{Stream, send},
};
use crate::etcd::{check::Op, command::read, users::Principal};
use bytes::Bytes;
use holdfast_etcd::{Code, Error, Message, Method, messages::*};
use holdfast_host::race::{First, first};
use holdfast_http::grpc::Deframer;
use holdfast_kv_core::{KeyRange, Kv, budget::Budget};
use holdfast_planted::planted;
use std::time::Duration;

/// The TTL in seconds of the lease granted to a candidate that has none.
const DEFAULT_TTL: i64 = 60;

/// A candidate's position in the queue. Dropping it before it acquires the lock removes the candidate.
struct Waiter {
    etcd: Etcd,
    key: Bytes,
    /// The revision that created the key, if this request created it and is still waiting.
    own: Option<i64>,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let Some(revision) = self.own else {
            return;
        };
        // If the client has retried in the meantime, the key has changed and belongs to the new request.
        let unchanged = Compare {
            target: CompareTarget::MOD,
            key: self.key.clone(),
            mod_revision: Some(revision),
            ..Compare::default()
        };
        let etcd = self.etcd.clone();
        let txn = when(unchanged, delete(&self.key));
        self.etcd.host.spawn("etcd-unlock", async move {
            // If this fails, the key is deleted when its lease ends.
            let _ = etcd.transact(&Caller::of(Principal::Node), txn).await;
        });
    }
}

fn when(compare: Compare, step: RequestOp) -> TxnRequest {
    TxnRequest {
        compare: vec![compare],
        success: vec![step],
        failure: Vec::new(),
    }
}

fn delete(key: &Bytes) -> RequestOp {
    let request = DeleteRangeRequest {
        key: key.clone(),
        ..DeleteRangeRequest::default()
    };
    request.into()
}

fn put(key: &Bytes, value: Bytes, lease: i64) -> RequestOp {
    let request = PutRequest {
        key: key.clone(),
        value,
        lease,
        ..PutRequest::default()
    };
    request.into()
}

fn still_leads(leader: &LeaderKey) -> Compare {
    Compare {
        target: CompareTarget::CREATE,
        key: leader.key.clone(),
        create_revision: Some(leader.rev),
        ..Compare::default()
    }
}

/// Drops the code of a lease-not-found error, as etcd does because its locks are clients of its own store.
fn without_lease_code(error: Error) -> Error {
    if error == Error::LEASE_NOT_FOUND {
        Error::new(Code::Unknown, error.text)
    } else {
        error
    }
}

/// Builds the request for the oldest candidate.
fn queue(name: &[u8]) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat().into(),
        range_end: [name, b"0"].concat().into(),
        sort_order: SortOrder::ASCEND,
        sort_target: SortTarget::CREATE,
        limit: 1,
        ..RangeRequest::default()
    }
}

fn first_of(store: &Kv, request: &RangeRequest) -> Result<Option<KeyValue>, Error> {
    Ok(store
        .execute_range(request, &mut Budget::of_etcd_command())?
        .kvs
        .pop())
}

fn after(revision: u64, filters: Vec<FilterType>) -> WatchCreateRequest {
    WatchCreateRequest {
        start_revision: revision as i64 + 1,
        filters,
        ..WatchCreateRequest::default()
    }
}

/// Waits until a stream has events, or has lost some to a compaction. Returns the events.
async fn next_events(stream: &Stream) -> Result<Vec<Event>, Error> {
    let mut frames = Deframer::new(usize::MAX);
    let mut events = Vec::new();
    while events.is_empty() {
        stream
            .responses()
            .await?
            .into_iter()
            .for_each(|chunk| frames.push(chunk));
        while let Ok(Some(response)) = frames.message() {
            match WatchResponse::decode(response).expect("this node has encoded it") {
                response if response.created && response.canceled => {
                    return Err(Error::TOO_MANY_REQUESTS);
                }
                response if response.canceled => return Ok(events),
                response => events.extend(response.events),
            }
        }
    }
    Ok(events)
}

impl Etcd {
    pub(super) async fn coordinate(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        let header = None;
        let named = |leader: Option<_>| leader.ok_or(Error::LEADER_KEY_MISSING);
        Ok(match method {
            Method::Lock => {
                let LockRequest { name, lease } = read(request)?;
                let value = Bytes::new();
                let (revision, won) = self
                    .win(caller, CampaignRequest { name, lease, value }, None)
                    .await
                    .map_err(without_lease_code)?;
                self.reply(
                    revision,
                    &LockResponse {
                        header,
                        key: won.key,
                    },
                )
            }
            Method::Campaign => {
                let won = self.win(caller, read(request)?, None).await;
                let (revision, won) = won.map_err(without_lease_code)?;
                self.reply(
                    revision,
                    &CampaignResponse {
                        header,
                        leader: Some(won),
                    },
                )
            }
            Method::Unlock => {
                let UnlockRequest { key } = read(request)?;
                self.reply(self.unlock(caller, &key).await?, &Empty {})
            }
            Method::Resign => {
                let leader: LeaderKey = named(read::<ResignRequest>(request)?.leader)?;
                let txn = when(still_leads(&leader), delete(&leader.key));
                self.reply(self.transact(caller, txn).await?.0, &Empty {})
            }
            Method::Proclaim => {
                let ProclaimRequest { leader, value } = read(request)?;
                let leader = named(leader)?;
                let txn = when(still_leads(&leader), put(&leader.key, value, leader.lease));
                match self.transact(caller, txn).await? {
                    (revision, response) if response.succeeded => self.reply(revision, &Empty {}),
                    _ => return Err(Error::ELECTION_NOT_LEADER),
                }
            }
            _ => {
                let (revision, kv) = self.leader(caller, &read(request)?).await?;
                let kv = Some(kv.ok_or(Error::ELECTION_NO_LEADER)?);
                self.reply(revision, &LeaderResponse { header, kv })
            }
        })
    }

    /// Deletes the key of a lock. Returns the store's revision.
    pub(crate) async fn unlock(&self, caller: &Caller, key: &Bytes) -> Result<u64, Error> {
        let txn = TxnRequest {
            success: vec![delete(key)],
            ..TxnRequest::default()
        };
        Ok(self.transact(caller, txn).await?.0)
    }

    /// Joins the queue and waits to reach its head. Returns the revision at which that was observed.
    pub(crate) async fn win(
        &self,
        caller: &Caller,
        request: CampaignRequest,
        timeout: Option<Duration>,
    ) -> Result<(u64, LeaderKey), Error> {
        let CampaignRequest {
            name,
            mut lease,
            value,
        } = request;
        if lease == 0 {
            let request = LeaseGrantRequest {
                ttl: DEFAULT_TTL,
                id: 0,
            };
            lease = self.grant(caller, request).await?.1.id;
        }
        let sign = if lease < 0 { "-" } else { "" };
        let suffix = format!("/{sign}{:x}", lease.unsigned_abs());
        let key = Bytes::from([&name, suffix.as_bytes()].concat());
        let own = RangeRequest {
            key: key.clone(),
            ..RangeRequest::default()
        };
        let count = RangeRequest {
            count_only: true,
            ..queue(&name)
        };
        let txn = TxnRequest {
            success: vec![put(&key, value, lease), own.into(), count.into()],
            ..TxnRequest::default()
        };
        let (mut revision, mut response) = self.transact(caller, txn).await?;
        let mut last = || {
            response
                .responses
                .pop()
                .and_then(|step| step.response_range)
        };
        let candidates = last().map_or(0, |range| range.count);
        let rev = last().expect("it was requested").kvs[0].create_revision;
        let won = LeaderKey {
            name,
            key,
            rev,
            lease,
        };
        if candidates > 1 {
            let mut waiter = Waiter {
                etcd: self.clone(),
                key: won.key.clone(),
                own: Some(rev).filter(|created| *created as u64 == revision),
            };
            revision = self
                .while_allowed(caller, self.wait_for_turn(&won, timeout))
                .await?;
            waiter.own = None;
        }
        Ok((revision, won))
    }

    async fn wait_for_turn(
        &self,
        claim: &LeaderKey,
        timeout: Option<Duration>,
    ) -> Result<u64, Error> {
        let mut end = timeout.map(|time| self.host.sleep(time));
        let before = RangeRequest {
            sort_order: SortOrder::DESCEND,
            max_create_revision: claim.rev - 1,
            ..queue(&claim.name)
        };
        let mut has_waited = false;
        loop {
            // The local state has the candidate's key, and therefore all older ones, which can only be deleted.
            let store = self.local().await?;
            let is_own =
                |pair: holdfast_kv_core::KeyValue| pair.create_revision == claim.rev as u64;
            if !store.get(&claim.key).is_some_and(is_own) {
                return Err(Error::SESSION_EXPIRED);
            }
            let is_hasty = has_waited && planted!("lock-waits-once");
            let revision = store.revision();
            let Some(other) = first_of(&store, &before)?.filter(|_| !is_hasty) else {
                // This node may be lagging, and the lease may have ended in the meantime.
                let store = self.current().await?;
                let is_present = store.get(&claim.key).is_some_and(is_own);
                return is_present
                    .then(|| store.revision())
                    .ok_or(Error::SESSION_EXPIRED);
            };
            drop(store);
            let stream = Stream::open(self, Principal::Node);
            for key in [other.key, claim.key.clone()] {
                stream.follow(KeyRange::key(key), after(revision, vec![FilterType::NOPUT]));
            }
            let woken = match &mut end {
                Some(end) => first(next_events(&stream), end).await,
                None => First::One(next_events(&stream).await),
            };
            match woken {
                First::One(events) => drop(events?),
                First::Other(()) => {
                    return Err(Error::new(Code::DeadlineExceeded, "the lock is held"));
                }
            }
            has_waited = true;
        }
    }

    /// Returns the store's revision, and the election's leader at that revision.
    async fn leader(
        &self,
        caller: &Caller,
        request: &LeaderRequest,
    ) -> Result<(u64, Option<KeyValue>), Error> {
        let store = self.current().await?;
        let oldest = queue(&request.name);
        caller.check_all(&store, Op::Range(&oldest))?;
        Ok((store.revision(), first_of(&store, &oldest)?))
    }

    pub(super) async fn observe(
        &self,
        caller: Caller,
        request: LeaderRequest,
    ) -> Result<Reply, Error> {
        let present = self.leader(&caller, &request).await?;
        self.stream("etcd-observe", caller, async move |etcd, caller, out| {
            etcd.keep_observing(&caller, &request, present, &out).await
        })
    }

    /// Streams each leader, and each value that it proclaims.
    async fn keep_observing(
        &self,
        caller: &Caller,
        request: &LeaderRequest,
        (mut revision, mut leader): (u64, Option<KeyValue>),
        out: &ResponseSender,
    ) -> Result<(), Error> {
        let mut sent_revision = 0;
        loop {
            let stream = Stream::open(self, caller.principal.clone());
            let keys = match &leader {
                Some(leader) => KeyRange::key(leader.key.clone()),
                None => KeyRange::prefix(queue(&request.name).key),
            };
            stream.follow(keys, after(revision, Vec::new()));
            let mut values: Vec<KeyValue> = leader.iter().cloned().collect();
            let mut stays = true;
            loop {
                for pair in values.drain(..) {
                    if pair.mod_revision != std::mem::replace(&mut sent_revision, pair.mod_revision)
                    {
                        let at = revision.max(pair.mod_revision as u64);
                        let kv = Some(pair);
                        send(out, [self.reply(at, &LeaderResponse { header: None, kv })]).await?;
                    }
                }
                if !stays {
                    break;
                }
                let events = next_events(&stream).await?;
                let is_put = |event: &&Event| leader.is_some() && event.kind == EventType::PUT;
                values.extend(events.iter().take_while(is_put).flat_map(|e| e.kv.clone()));
                stays = !events.is_empty() && values.len() == events.len();
            }
            (revision, leader) = self.leader(caller, request).await?;
        }
    }
}
