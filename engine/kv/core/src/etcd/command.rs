//! The log commands of etcd's API, introduced in data version 14, and the code that applies them.
//!
//! ```text
//! command:  0x40 | postcard (principal, action) | etcd's request in protobuf, for actions on keys
//! outcome:  0 | revision u64 | etcd's response without its header, or the action's result
//!           code of the error | its text
//! ```
//! A [`KvCommand`](crate::KvCommand) begins with a byte below 4. All random values are generated before a command is
//! proposed.

use super::{
    check::{Op, Requirement},
    users::{Principal, UserChange},
};
use crate::{Kv, budget::Budget, store::Card};
use bytes::{Buf, BufMut, Bytes};
use holdfast_etcd::{Code, Error, Message, messages::*};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const MARK: u8 = 0x40;

/// What an [`EtcdCommand`] does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Puts a key. The request is a `PutRequest`.
    Put,
    /// Deletes keys. The request is a `DeleteRangeRequest`.
    Delete,
    /// Executes a transaction. The request is a `TxnRequest`.
    Txn,
    /// Raises the oldest readable revision.
    Compact {
        /// The new oldest revision.
        revision: i64,
    },
    /// Scans about this many changes and removes the compacted versions.
    Sweep {
        /// The number of changes to scan.
        changes: u32,
    },
    /// Grants a lease.
    Grant {
        /// The lease's ID.
        id: i64,
        /// Its time to live, in seconds.
        ttl: u64,
    },
    /// Revokes a lease, and deletes its keys.
    Revoke {
        /// The lease's ID.
        id: i64,
    },
    /// Renews leases. The outcome has each lease's TTL in eight bytes; 0 if it no longer exists.
    Renew(Vec<i64>),
    /// Expires leases, each given with the stamp that timed out.
    Expire(Vec<(i64, u64)>),
    /// Checkpoints leases, each given with its stamp and remaining seconds.
    Checkpoint(Vec<(i64, u64, u64)>),
    /// Changes users, roles or authentication.
    Users(UserChange),
    /// Publishes a member's attributes.
    Card {
        /// The member's ID.
        node: u64,
        /// Its attributes.
        card: Card,
    },
    /// Raises or clears an alarm. The outcome is an `AlarmResponse`.
    Alarm {
        /// The member's ID.
        node: u64,
        /// etcd's `AlarmType`.
        kind: i32,
        /// Whether the alarm is raised or cleared.
        is_raised: bool,
    },
    /// Adds keys of another store with their revisions; see [`Kv::import`]. The request is a `RangeResponse`. Since data
    /// version 26.
    Import {
        /// The revision that the store is expected to have.
        after: u64,
        /// The store's revision afterwards.
        revision: u64,
        /// The ID and TTL of each lease.
        leases: Vec<(i64, u64)>,
    },
}

/// A log command: an action, its principal, and the etcd request as the client sent it.
#[derive(Debug)]
pub struct EtcdCommand {
    principal: Principal,
    action: Action,
    request: Bytes,
}

/// The outcome of a successfully applied command.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// The store's revision after the command.
    pub revision: u64,
    /// The encoded response.
    pub response: Bytes,
}

impl EtcdCommand {
    /// Encodes a command for the log.
    pub fn encode(principal: &Principal, action: &Action, request: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(16 + request.len());
        bytes.push(MARK);
        postcard::to_extend(&(principal, action), &mut bytes).expect("it is plain data");
        bytes.extend_from_slice(request);
        bytes.into()
    }

    /// Decodes a command. Returns `None` for anything else.
    pub fn decode(bytes: &Bytes) -> Option<EtcdCommand> {
        let head = bytes.strip_prefix(&[MARK])?;
        let ((principal, action), request) = postcard::take_from_bytes(head).ok()?;
        let request = bytes.slice(bytes.len() - request.len()..);
        Some(EtcdCommand {
            principal,
            action,
            request,
        })
    }
}

impl Applied {
    /// Decodes a command's outcome, which is an error if the command failed.
    pub fn decode(mut outcome: Bytes) -> Result<Applied, Error> {
        match outcome.try_get_u8() {
            Ok(0) if outcome.len() >= 8 => Ok(Applied {
                revision: outcome.get_u64_le(),
                response: outcome,
            }),
            code => {
                let text = String::from_utf8_lossy(&outcome).into_owned();
                Err(Error::new(Code::of(code.unwrap_or(0).into()), text))
            }
        }
    }
}

/// Decodes an etcd API message.
pub fn read<M: Message + Default>(bytes: &Bytes) -> Result<M, Error> {
    M::decode(bytes.clone()).map_err(|error| {
        let text = format!("grpc: error unmarshalling request: {error}");
        Error::new(Code::Internal, text)
    })
}

fn write(response: &impl Message, out: &mut Vec<u8>) {
    out.reserve(response.encoded_len());
    response.encode_raw(out);
}

impl Kv {
    /// Applies a command, and returns its encoded outcome.
    pub(crate) fn apply_etcd(&mut self, command: EtcdCommand) -> Bytes {
        self.metadata.is_used = true;
        let mut outcome = vec![0; 9];
        match self.act(command, &mut outcome) {
            Ok(()) => outcome[1..9].copy_from_slice(&self.revision().to_le_bytes()),
            Err(error) => outcome = [&[error.code as u8], error.text.as_bytes()].concat(),
        }
        outcome.into()
    }

    fn act(&mut self, command: EtcdCommand, out: &mut Vec<u8>) -> Result<(), Error> {
        let principal = &command.principal;
        let request = &command.request;
        match command.action {
            Action::Put => {
                let put = read(request)?;
                self.admit(principal, Op::Put(&put))?;
                write(&self.execute_put(&put)?, out);
            }
            Action::Delete => {
                let delete = read(request)?;
                self.admit(principal, Op::Delete(&delete))?;
                write(&self.execute_delete(&delete)?, out);
            }
            Action::Txn => {
                let txn = read(request)?;
                self.admit(principal, Op::Txn(&txn))?;
                write(&self.execute_txn(&txn, Budget::of_etcd_command())?, out);
            }
            Action::Compact { revision } => {
                let all = Bytes::from_static(&[0]);
                self.allow(principal, Requirement::Write(&all, &all))?;
                self.raise_floor(revision)?;
            }
            Action::Sweep { changes } => self.sweep(changes as usize),
            Action::Users(change) => {
                self.metadata.users.check_root(principal)?;
                Arc::make_mut(&mut self.metadata.users).apply(change)?;
            }
            Action::Card { node, card } => {
                Arc::make_mut(&mut self.metadata.cards).insert(node, card);
            }
            Action::Alarm {
                node,
                kind,
                is_raised,
            } => {
                self.metadata.users.check_root(principal)?;
                write(&self.set_alarm((node, kind), is_raised), out);
            }
            Action::Import {
                after,
                revision,
                leases,
            } => {
                self.check_space()?;
                let RangeResponse { kvs, .. } = read(request)?;
                self.import(after, revision, &leases, &kvs)?;
            }
            action => self.act_on_leases(principal, action, out)?,
        }
        Ok(())
    }

    fn act_on_leases(
        &mut self,
        principal: &Principal,
        action: Action,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        self.metadata.users.check_known(principal)?;
        match action {
            Action::Grant { id, ttl } => {
                self.check_space()?;
                self.metadata.leases.grant(id, ttl)?;
            }
            Action::Revoke { id } => {
                self.allow(principal, Requirement::Lease(id))?;
                self.revoke(id)?;
            }
            Action::Renew(ids) => {
                for id in ids {
                    out.put_u64_le(self.metadata.leases.renew(id));
                }
            }
            Action::Expire(due) => due
                .into_iter()
                .for_each(|(id, stamp)| self.expire(id, stamp)),
            Action::Checkpoint(all) => {
                for (id, stamp, left) in all {
                    self.metadata.leases.checkpoint(id, stamp, left);
                }
            }
            other => unreachable!("{other:?} is not a lease action"),
        }
        Ok(())
    }

    fn set_alarm(&mut self, alarm: (u64, i32), is_raised: bool) -> AlarmResponse {
        let alarms = Arc::make_mut(&mut self.metadata.alarms);
        let is_reported = if is_raised {
            alarms.insert(alarm) | true
        } else {
            alarms.remove(&alarm)
        };
        let alarm = AlarmMember {
            member_id: alarm.0,
            alarm: AlarmType(alarm.1),
        };
        AlarmResponse {
            header: None,
            alarms: is_reported.then_some(alarm).into_iter().collect(),
        }
    }

    fn has_alarm(&self, kind: AlarmType) -> bool {
        self.metadata.alarms.iter().any(|alarm| alarm.1 == kind.0)
    }

    fn check_space(&self) -> Result<(), Error> {
        if self.has_alarm(AlarmType::NOSPACE) {
            Err(Error::NO_SPACE)
        } else {
            Ok(())
        }
    }

    /// Checks a request's well-formedness, the alarms, and the user's permissions. Logged requests are validated again,
    /// because changing a key twice would corrupt the store.
    fn admit(&self, principal: &Principal, op: Op<'_>) -> Result<(), Error> {
        op.check(usize::MAX)?;
        if self.has_alarm(AlarmType::CORRUPT) {
            return Err(Error::CORRUPT);
        }
        if !op.all(&mut |step| !matches!(step, Op::Put(_))) {
            self.check_space()?;
        }
        self.allow_all(principal, op)
    }

    /// Rejects a user who lacks any permission that a request requires.
    pub fn allow_all(&self, principal: &Principal, op: Op<'_>) -> Result<(), Error> {
        self.metadata.users.check_known(principal)?;
        op.needs(&mut |need| self.allow(principal, need))
    }

    /// Rejects a user who lacks a permission.
    pub fn allow(&self, principal: &Principal, need: Requirement<'_>) -> Result<(), Error> {
        let Some(rights) = self.metadata.users.rights(principal)? else {
            return Ok(());
        };
        if self.has_right(need, &|kind, keys| rights.cover(kind, keys)) {
            Ok(())
        } else {
            Err(Error::PERMISSION_DENIED)
        }
    }

    /// Whether `covers` accepts all keys of a required permission.
    pub fn has_right(
        &self,
        need: Requirement<'_>,
        covers: &dyn Fn(PermissionType, &crate::KeyRange) -> bool,
    ) -> bool {
        let span = super::check::span;
        match need {
            Requirement::Read(key, end) => covers(PermissionType::READ, &span(key, end)),
            Requirement::Write(key, end) => covers(PermissionType::WRITE, &span(key, end)),
            Requirement::Lease(id) => {
                let mut keys = self
                    .metadata
                    .leases
                    .get(id)
                    .into_iter()
                    .flat_map(|l| &l.keys);
                keys.all(|key| covers(PermissionType::WRITE, &crate::KeyRange::key(key.clone())))
            }
        }
    }
}
