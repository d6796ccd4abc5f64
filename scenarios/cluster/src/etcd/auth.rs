//! Enables authentication, then sends all nodes requests for keys inside and outside a guest's permissions.

use super::{
    book::EMPTY,
    client::{Client, ROOT, only, revision_of},
    describe::brief,
    model::{covers, pair_of},
    watchers::Stream,
    writers::{KEYS, key, put},
};
use holdfast_etcd::{Call, Error, Message, messages::*};
use std::{fmt::Debug, ops::Range, time::Duration};

const GUEST: &str = "guest";
/// The numbers of the keys that the guest may read, and of those that it may write.
const READABLE: Range<i64> = 1..5;
const WRITABLE: Range<i64> = 3..6;

/// Retries a call until it has been applied. Returns the revision of its response, if there is one.
async fn send_until_ok<Q: Message + Debug>(
    client: &mut Client,
    call: Call<Q, Done>,
    request: Q,
) -> Option<i64> {
    let repeated = [Error::USER_EXISTS, Error::ROLE_EXISTS];
    while client.is_busy() {
        match client.try_any(call, &request, &repeated).await {
            Ok(done) => return Some(revision_of(&done.header)),
            Err(error) if repeated.contains(&error) => return Some(0),
            Err(_) => client.pause(200).await,
        }
    }
    None
}

/// Creates the users. Returns a revision after which authentication is enabled.
async fn lock_up(client: &mut Client) -> Option<i64> {
    for name in [ROOT, GUEST] {
        let user = AuthUserAddRequest {
            name: name.into(),
            password: name.into(),
            ..AuthUserAddRequest::default()
        };
        send_until_ok(client, Call::USER_ADD, user).await?;
        send_until_ok(client, Call::ROLE_ADD, Name { name: name.into() }).await?;
        let user = name.into();
        let role = name.into();
        let grant = AuthUserGrantRoleRequest { user, role };
        send_until_ok(client, Call::USER_GRANT_ROLE, grant).await?;
    }
    for (perm_type, keys) in [
        (PermissionType::READ, READABLE),
        (PermissionType::WRITE, WRITABLE),
    ] {
        let perm = Some(Permission {
            perm_type,
            key: key(keys.start),
            range_end: key(keys.end),
        });
        let name = GUEST.into();
        let grant = AuthRoleGrantPermissionRequest { name, perm };
        send_until_ok(client, Call::ROLE_GRANT_PERMISSION, grant).await?;
    }
    client.book.open().has_users = true;
    send_until_ok(client, Call::AUTH_ENABLE, Empty {}).await
}

struct Guest {
    client: Client,
    /// A node at a later revision has authentication enabled.
    open_until: i64,
    /// Whether the guest is logged in. If not, it has no permissions.
    is_known: bool,
}

impl Guest {
    fn some_keys(&mut self) -> Range<i64> {
        let first = self.client.between(0, KEYS - 1);
        first..self.client.between(first + 1, (first + 4).min(KEYS))
    }

    fn may(&self, rights: &Range<i64>, keys: &Range<i64>) -> bool {
        self.is_known && rights.start <= keys.start && keys.end <= rights.end
    }

    /// Generates a request, and returns whether the guest is authorized to make it.
    fn request(&mut self) -> (TxnRequest, bool) {
        let keys = self.some_keys();
        let may_read = self.may(&READABLE, &keys);
        let may_write = self.may(&WRITABLE, &keys);
        let start = key(keys.start);
        let range_end = key(keys.end);
        let choice = self.client.rng.range(0, 4);
        let flag = self.client.rng.chance(0.5);
        let (step, is_allowed): (RequestOp, bool) = match choice {
            0 => {
                let put = put(&mut self.client, start);
                let single = keys.start..keys.start + 1;
                let may_look = !put.prev_kv || self.may(&READABLE, &single);
                (put.into(), may_look && self.may(&WRITABLE, &single))
            }
            1 => {
                let delete = DeleteRangeRequest {
                    key: start,
                    range_end,
                    prev_kv: flag,
                };
                (delete.into(), may_write && (may_read || !flag))
            }
            _ => {
                let range = RangeRequest {
                    key: start,
                    range_end,
                    serializable: flag,
                    ..RangeRequest::default()
                };
                return (only(range), may_read);
            }
        };
        if self.client.rng.chance(0.5) {
            (only(only(step)), is_allowed)
        } else {
            (only(step), is_allowed)
        }
    }

    async fn send(&mut self, node: u32) {
        let (txn, is_allowed) = self.request();
        let client = &mut self.client;
        if is_allowed {
            if let Err(error) = client.transact(node, txn).await {
                client.tolerate(&error, &[]);
            }
            return;
        }
        // The request is not recorded, so any change it makes is detected as unexplained.
        match client.send(node, &txn).await {
            Ok(response) => {
                let is_early = revision_of(&response.header) <= self.open_until;
                client.check(is_early, "permissions", || {
                    format!(
                        "expected node-{} to deny the guest's {}, got a response",
                        node + 1,
                        brief(&txn)
                    )
                });
            }
            Err(error) if error == Error::PERMISSION_DENIED => client.world.mark("guest-refused"),
            Err(error) => client.tolerate(&error, &[]),
        }
    }

    async fn watch(&mut self, node: u32) -> Option<()> {
        let keys = self.some_keys();
        let request = WatchCreateRequest {
            key: key(keys.start),
            range_end: key(keys.end),
            start_revision: self.client.book.open().compacting.max(EMPTY),
            ..WatchCreateRequest::default()
        };
        let mut stream = Stream::open(&mut self.client, node, &[request]).await?;
        for _ in 0..5 {
            let response = stream
                .next(&self.client, Duration::from_millis(200))
                .await??;
            for pair in response.events.iter().map(pair_of) {
                let may_read =
                    self.is_known && covers(&key(READABLE.start), &key(READABLE.end), &pair.key);
                let is_fine = may_read || pair.mod_revision <= self.open_until;
                self.client.check(is_fine, "permissions", || {
                    format!(
                        "expected no event that the guest may not read, got {} from node-{}",
                        brief(pair),
                        node + 1
                    )
                })?;
            }
        }
        Some(())
    }
}

pub async fn visit(mut client: Client) -> Option<()> {
    let open_until = lock_up(&mut client).await?;
    let mut guest = Guest {
        client,
        open_until,
        is_known: true,
    };
    let mut steps = guest.client.world.steps(1..200);
    while guest.client.next_step(&mut steps).await {
        guest.is_known = guest.client.rng.chance(0.85);
        guest.client.become_user(guest.is_known.then_some(GUEST));
        let node = guest.client.any_node();
        for _ in 0..2 {
            guest.send(node).await;
        }
        guest.watch(node).await;
    }
    Some(())
}
