//! etcd's users, roles and key range permissions, as replicated state.

use super::check::span;
use crate::KeyRange;
use bytes::Bytes;
use holdfast_etcd::{
    Error,
    messages::{Permission, PermissionType},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of the user and the role with full access.
const ROOT: &str = "root";

/// The principal that makes a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Principal {
    /// A client without a token.
    Anonymous,
    /// The node itself, or a client whose API key the node has checked.
    Node,
    /// A user, and the [epoch](User::epoch) of its token.
    User(String, u64),
}

/// A password hashed with PBKDF2-HMAC-SHA-256.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// The number of iterations.
    pub rounds: u32,
    /// The salt.
    pub salt: [u8; 16],
    /// The derived key.
    pub hash: [u8; 32],
}

/// An etcd user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct User {
    /// The password, unless the user has none.
    pub password: Option<Password>,
    /// The granted roles.
    pub roles: BTreeSet<String>,
    /// Increases when the user's tokens are invalidated.
    pub epoch: u64,
}

/// One permission of a role.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Grant {
    /// etcd's `PermissionType`.
    pub kind: i32,
    /// The first key of the range.
    pub key: Bytes,
    /// The range end, in etcd's notation.
    pub end: Bytes,
}

/// A change of users, roles or authentication.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum UserChange {
    /// Enables authentication.
    Enable,
    /// Disables authentication.
    Disable,
    /// Adds a user.
    AddUser(String, Option<Password>),
    /// Deletes a user.
    DeleteUser(String),
    /// Changes a user's password.
    SetPassword(String, Password),
    /// Grants a role to a user.
    GrantRole {
        /// The user's name.
        user: String,
        /// The role's name.
        role: String,
    },
    /// Revokes a role from a user.
    RevokeRole {
        /// The user's name.
        user: String,
        /// The role's name.
        role: String,
    },
    /// Adds a role.
    AddRole(String),
    /// Deletes a role.
    DeleteRole(String),
    /// Grants a permission to a role.
    Permit(String, Grant),
    /// Revokes a role's permission on a range.
    Forbid {
        /// The role's name.
        role: String,
        /// The first key of the range.
        key: Bytes,
        /// The range end, in etcd's notation.
        end: Bytes,
    },
}

/// etcd's users and roles.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Users {
    /// Whether authentication is enabled.
    pub is_on: bool,
    /// The number of changes so far.
    changes: u64,
    /// The number of attempted changes, used to determine which of two states is newer.
    pub generation: u64,
    /// The users, by name.
    pub users: BTreeMap<String, User>,
    /// The permissions of each role, sorted by start key.
    pub roles: BTreeMap<String, Vec<Grant>>,
}

/// The permissions of a user who is not root.
pub struct Permissions<'a>(&'a Users, &'a User);

impl Permissions<'_> {
    /// Whether the user's ranges together cover all of `keys`.
    pub fn cover(&self, kind: PermissionType, keys: &KeyRange) -> bool {
        let roles = self
            .1
            .roles
            .iter()
            .filter_map(|role| self.0.roles.get(role));
        let kinds = [kind.0, PermissionType::READWRITE.0];
        let grants = roles.flatten().filter(|grant| kinds.contains(&grant.kind));
        let mut ranges: Vec<KeyRange> = grants.map(|grant| span(&grant.key, &grant.end)).collect();
        ranges.sort_by(|a, b| a.start().cmp(b.start()));
        let mut reached = keys.start();
        // Keys are never empty, so clamp the start to the smallest possible key.
        let min_key = Bytes::from_static(&[0]);
        reached = reached.max(&min_key);
        for range in ranges.iter() {
            if range.contains(reached) {
                match range.end() {
                    Some(end) if keys.end().is_none_or(|needed| end < needed) => reached = end,
                    _ => return true,
                }
            }
        }
        false
    }
}

impl Users {
    /// Returns etcd's auth revision.
    pub fn revision(&self) -> u64 {
        self.changes + 1
    }

    /// Returns a principal's permissions, or `None` if it has full access.
    pub fn rights(&self, principal: &Principal) -> Result<Option<Permissions<'_>>, Error> {
        match principal {
            Principal::Node => Ok(None),
            Principal::Anonymous if !self.is_on => Ok(None),
            Principal::Anonymous => Err(Error::USER_EMPTY),
            Principal::User(name, epoch) => {
                let user = self.users.get(name).filter(|user| user.epoch == *epoch);
                let user = user.ok_or(Error::INVALID_TOKEN)?;
                Ok((self.is_on && !user.roles.contains(ROOT)).then_some(Permissions(self, user)))
            }
        }
    }

    /// Checks that the principal is authenticated, if that is required.
    pub fn check_known(&self, principal: &Principal) -> Result<(), Error> {
        self.rights(principal).map(drop)
    }

    /// Checks that the principal has unrestricted access.
    pub fn check_root(&self, principal: &Principal) -> Result<(), Error> {
        let rights = self.rights(principal)?;
        rights.map_or(Ok(()), |_| Err(Error::PERMISSION_DENIED))
    }

    /// Whether an existing watcher may continue. A password change does not cancel it.
    pub fn may_watch(&self, principal: &Principal, keys: &KeyRange) -> bool {
        let renewed = match principal {
            Principal::User(name, _) => self
                .users
                .get(name)
                .map(|u| Principal::User(name.clone(), u.epoch)),
            _ => None,
        };
        let rights = self.rights(renewed.as_ref().unwrap_or(principal));
        rights.is_ok_and(|rights| {
            rights.is_none_or(|granted| granted.cover(PermissionType::READ, keys))
        })
    }

    /// Returns a role's permissions.
    pub fn permissions(&self, role: &str) -> Result<Vec<Permission>, Error> {
        let grants = self.roles.get(role).ok_or(Error::ROLE_NOT_FOUND)?;
        let all = grants.iter().map(|grant| Permission {
            perm_type: PermissionType(grant.kind),
            key: grant.key.clone(),
            range_end: grant.end.clone(),
        });
        Ok(all.collect())
    }

    fn user(&mut self, name: &str) -> Result<&mut User, Error> {
        self.users.get_mut(name).ok_or(Error::USER_NOT_FOUND)
    }

    fn role(&mut self, name: &str) -> Result<&mut Vec<Grant>, Error> {
        self.roles.get_mut(name).ok_or(Error::ROLE_NOT_FOUND)
    }

    /// Rejects removing the root user or role while authentication is enabled.
    fn keep_root(&self, names: &[&String]) -> Result<(), Error> {
        if self.is_on && names.iter().all(|name| *name == ROOT) {
            Err(Error::INVALID_AUTH_MANAGEMENT)
        } else {
            Ok(())
        }
    }

    /// Applies a change.
    pub fn apply(&mut self, change: UserChange) -> Result<(), Error> {
        let epoch = self.changes + 1;
        self.generation += 1;
        match change {
            UserChange::Enable => {
                let root = self.users.get(ROOT).ok_or(Error::ROOT_USER_MISSING)?;
                if !root.roles.contains(ROOT) {
                    return Err(Error::ROOT_ROLE_MISSING);
                }
                self.is_on = true;
                return Ok(());
            }
            UserChange::Disable if !self.is_on => return Ok(()),
            UserChange::Disable => {
                self.is_on = false;
                self.users.values_mut().for_each(|user| user.epoch = epoch);
            }
            UserChange::AddUser(name, _) if name.is_empty() => return Err(Error::USER_EMPTY),
            UserChange::AddUser(name, password) => {
                if self.users.contains_key(&name) {
                    return Err(Error::USER_EXISTS);
                }
                let user = User {
                    password,
                    roles: BTreeSet::new(),
                    epoch,
                };
                self.users.insert(name, user);
            }
            UserChange::DeleteUser(name) => {
                self.keep_root(&[&name])?;
                self.users.remove(&name).ok_or(Error::USER_NOT_FOUND)?;
            }
            UserChange::SetPassword(name, password) => {
                let user = self.user(&name)?;
                // A user created without a password never gets one.
                user.password = user.password.as_ref().map(|_| password);
                user.epoch = epoch;
            }
            UserChange::GrantRole { user, role } => {
                let exists = role == ROOT || self.roles.contains_key(&role);
                let user = self.user(&user)?;
                if !exists {
                    return Err(Error::ROLE_NOT_FOUND);
                }
                if !user.roles.insert(role) {
                    return Ok(());
                }
            }
            UserChange::RevokeRole { user, role } => {
                self.keep_root(&[&user, &role])?;
                if !self.user(&user)?.roles.remove(&role) {
                    return Err(Error::ROLE_NOT_GRANTED);
                }
            }
            other => self.apply_to_roles(other)?,
        }
        self.changes += 1;
        Ok(())
    }

    fn apply_to_roles(&mut self, change: UserChange) -> Result<(), Error> {
        match change {
            UserChange::AddRole(name) if name.is_empty() => return Err(Error::ROLE_EMPTY),
            UserChange::AddRole(name) if self.roles.contains_key(&name) => {
                return Err(Error::ROLE_EXISTS);
            }
            UserChange::AddRole(name) => drop(self.roles.insert(name, Vec::new())),
            UserChange::DeleteRole(name) => {
                self.keep_root(&[&name])?;
                self.roles.remove(&name).ok_or(Error::ROLE_NOT_FOUND)?;
                for user in self.users.values_mut() {
                    user.roles.remove(&name);
                }
            }
            UserChange::Permit(role, grant) => {
                let grants = self.role(&role)?;
                let is_same = |old: &&mut Grant| old.key == grant.key && old.end == grant.end;
                match grants.iter_mut().find(is_same) {
                    Some(old) => old.kind = grant.kind,
                    None => grants.insert(grants.partition_point(|g| g.key <= grant.key), grant),
                }
            }
            UserChange::Forbid { role, key, end } => {
                let grants = self.role(&role)?;
                let at = grants.iter().position(|g| g.key == key && g.end == end);
                grants.remove(at.ok_or(Error::PERMISSION_NOT_GRANTED)?);
            }
            other => unreachable!("{other:?} is not a role change"),
        }
        Ok(())
    }
}
