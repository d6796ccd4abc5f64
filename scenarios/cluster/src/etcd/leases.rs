//! Tenants keep keys alive with leases. Contenders queue for a lock and in an election.

use super::{
    book::{Lease, Turn},
    client::{Client, revision_of},
    writers::{KEYS, key, put},
};
use bytes::Bytes;
use holdfast_etcd::{Call, Error, Message, messages::*};
use std::{fmt::Debug, time::Duration};

pub const LOCK: &str = "lock";
pub const ELECTION: &str = "election";

/// Records that a lease lasts `ttl` seconds from `sent`. Returns its guaranteed deadline.
fn promise(client: &Client, id: i64, sent: Duration, ttl: i64) -> Duration {
    let mut book = client.book.open();
    let lease = book.leases.get_mut(&id).expect("it was requested");
    lease.ttl = Duration::from_secs(ttl as u64);
    lease.promised = (lease.promised).max(sent + lease.ttl);
    lease.promised
}

fn note(client: &Client, id: i64, field: fn(&mut Lease) -> &mut Option<Duration>) {
    let now = client.world.now();
    let mut book = client.book.open();
    field(book.leases.get_mut(&id).expect("it was requested")).get_or_insert(now);
}

pub fn miss(client: &Client, id: i64) {
    note(client, id, |lease| &mut lease.missed_at);
}

fn release(client: &Client, id: i64) {
    note(client, id, |lease| &mut lease.released_at);
}

/// Acquires a new lease. Returns its id and deadline.
pub async fn grant(client: &mut Client, ttl: i64) -> Option<(i64, Duration)> {
    let id = {
        let mut book = client.book.open();
        let id = book.leases.len() as i64 + 1;
        book.leases.insert(id, Lease::default());
        id
    };
    let sent = client.world.now();
    let request = LeaseGrantRequest { ttl, id };
    let granted = client
        .try_any(Call::LEASE_GRANT, &request, &[])
        .await
        .ok()?;
    client.check(granted.ttl >= ttl, "lease-time", || {
        format!(
            "expected lease {id} with a TTL of at least {ttl}, got {}",
            granted.ttl
        )
    })?;
    Some((id, promise(client, id, sent, granted.ttl)))
}

async fn revoke(client: &mut Client, id: i64) {
    release(client, id);
    let request = LeaseId { id };
    let gone = [Error::LEASE_NOT_FOUND];
    // If this fails, the lease expires.
    let _ = client.try_any(Call::LEASE_REVOKE, &request, &gone).await;
}

/// Returns the seconds that a node reports as remaining, or -1 if the lease is gone.
pub async fn time_to_live(client: &mut Client, node: u32, id: i64) -> Option<i64> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    let response = client.call(node, Call::LEASE_TIME_TO_LIVE, &request).await;
    Some(response.ok()?.ttl)
}

/// Renews a lease, with a few attempts. Returns its new deadline.
async fn renew(client: &mut Client, id: i64) -> Option<Duration> {
    for _ in 0..3 {
        let request = LeaseId { id };
        let sent = client.world.now();
        match client.try_any(Call::LEASE_KEEP_ALIVE, &request, &[]).await {
            Ok(renewed) if renewed.ttl > 0 => return Some(promise(client, id, sent, renewed.ttl)),
            Ok(_) => {
                miss(client, id);
                break;
            }
            Err(_) => client.pause(100).await,
        }
    }
    None
}

/// Attaches two keys to a lease: its own, and one that writers may overwrite.
async fn attach(client: &mut Client, lease: i64) {
    let keys = [
        key(client.between(0, KEYS - 1)),
        format!("tenant/{lease}").into(),
    ];
    let puts = keys.map(|key| PutRequest {
        lease,
        ..put(client, key)
    });
    let txn = TxnRequest {
        success: puts.map(RequestOp::from).into(),
        ..TxnRequest::default()
    };
    let node = client.any_node();
    match client.transact(node, txn).await {
        Err(error) if error == Error::LEASE_NOT_FOUND => miss(client, lease),
        Err(error) => client.tolerate(&error, &[]),
        Ok(_) => {}
    }
}

/// Acquires leases one after another, and renews each a few times, either early or right at its deadline. Some are
/// long enough to be alive when an outage begins, and are left to expire.
pub async fn rent(mut client: Client) {
    let mut steps = client.world.steps(1..300);
    while client.next_step(&mut steps).await {
        let is_long = client.rng.chance(0.2);
        let ttl = if is_long {
            client.between(4, 7)
        } else {
            client.between(1, 2)
        };
        let Some((id, mut end)) = grant(&mut client, ttl).await else {
            continue;
        };
        attach(&mut client, id).await;
        if is_long {
            continue;
        }
        for _ in 0..client.between(0, 4) {
            let is_late = client.rng.chance(0.6);
            if is_late {
                client.world.sleep_until(end).await;
            }
            let max_ms = client.rng.magnitude(2, if is_late { 200 } else { 900 });
            client.pause(max_ms).await;
            let Some(later) = renew(&mut client, id).await.filter(|_| client.is_busy()) else {
                break;
            };
            end = later;
            if is_late {
                client.world.mark("lease-renewed-late");
            }
        }
        if client.rng.chance(0.2) {
            revoke(&mut client, id).await;
        }
    }
}

/// Waits in a queue, with a timeout. A node deletes a waiter's key when its call is abandoned.
async fn queue<Q: Message + Debug, A: Message + Debug + Default>(
    client: &mut Client,
    lease: i64,
    call: Call<Q, A>,
    request: &Q,
) -> Option<A> {
    let timeout = Duration::from_millis(client.rng.magnitude(100, 1_500));
    let node = client.any_node();
    release(client, lease);
    match client.call_within(timeout, node, call, request).await {
        Ok(response) => {
            let mut book = client.book.open();
            book.leases.get_mut(&lease)?.released_at = None;
            Some(response)
        }
        Err(error) => {
            let unknown = Error::new(holdfast_etcd::Code::Unknown, Error::LEASE_NOT_FOUND.text);
            let gone = [unknown, Error::SESSION_EXPIRED];
            client.tolerate(&error, &gone);
            if gone.contains(&error) {
                client.book.open().leases.get_mut(&lease)?.released_at = None;
                miss(client, lease);
            } else {
                client.world.mark("waiter-gave-up");
            }
            None
        }
    }
}

fn take_turn(client: &Client, queue: &'static str, key: Bytes, revision: i64) {
    client.saw(revision);
    client.book.open().turns.push(Turn {
        queue,
        key,
        revision,
    });
}

async fn lock(client: &mut Client, lease: i64) -> Option<()> {
    let name = Bytes::from(LOCK);
    let acquired = queue(client, lease, Call::LOCK, &LockRequest { name, lease }).await?;
    take_turn(
        client,
        LOCK,
        acquired.key.clone(),
        revision_of(&acquired.header),
    );
    client.pause(700).await;
    release(client, lease);
    let request = UnlockRequest { key: acquired.key };
    client.try_any(Call::UNLOCK, &request, &[]).await.ok()?;
    Some(())
}

async fn campaign(client: &mut Client, lease: i64) -> Option<()> {
    let name = Bytes::from(ELECTION);
    let value = client.value();
    let request = CampaignRequest { name, lease, value };
    let won = queue(client, lease, Call::CAMPAIGN, &request).await?;
    let key = won.leader.clone().unwrap_or_default().key;
    take_turn(client, ELECTION, key, revision_of(&won.header));
    let leader = won.leader.clone();
    let value = client.value();
    let request = ProclaimRequest { leader, value };
    let gone = [Error::ELECTION_NOT_LEADER];
    let proclaimed = client.try_any(Call::PROCLAIM, &request, &gone).await;
    if proclaimed == Err(Error::ELECTION_NOT_LEADER) {
        miss(client, lease);
    }
    client.pause(700).await;
    let name = Bytes::from(ELECTION);
    let nobody = [Error::ELECTION_NO_LEADER];
    if let Ok(reply) = (client.try_any(Call::LEADER, &LeaderRequest { name }, &nobody)).await {
        let revision = revision_of(&reply.header);
        (client.book.open().leaders).push((revision, reply.kv.unwrap_or_default()));
    }
    release(client, lease);
    let request = ResignRequest { leader: won.leader };
    client.try_any(Call::RESIGN, &request, &[]).await.ok()?;
    Some(())
}

/// Queues repeatedly. All contenders switch between the lock and the election at the same times, to keep the queues
/// long.
pub async fn contend(mut client: Client) {
    let mut steps = client.world.steps(1..500);
    while client.next_step(&mut steps).await {
        let ttl = client.between(1, 2);
        let Some((lease, _)) = grant(&mut client, ttl).await else {
            continue;
        };
        let ended = match client.world.now().as_secs() % 8 {
            0..5 => lock(&mut client, lease).await,
            _ => campaign(&mut client, lease).await,
        };
        if ended.is_none() && client.rng.chance(0.8) {
            revoke(&mut client, lease).await;
        }
    }
}
