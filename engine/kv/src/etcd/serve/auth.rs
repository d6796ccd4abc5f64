//! The Auth service.

use super::{Caller, Etcd, locked};
use crate::etcd::{
    command::{Action, read},
    users::{Grant, Password, Principal, UserChange, Users},
};
use bytes::Bytes;
use holdfast_api::auth::UserClaims;
use holdfast_etcd::{Code, Error, Message, Method, messages::*};
use rand_chacha::rand_core::Rng;
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use std::num::NonZeroU32;

/// The maximum size of a request that changes users or roles.
const REQUEST_BYTES: usize = 256 << 10;

fn rounds(password: &Password) -> NonZeroU32 {
    NonZeroU32::new(password.rounds).unwrap_or(NonZeroU32::MIN)
}

/// Handles a method that reads users or roles; returns `None` for other methods. A user may read its own record and
/// roles.
fn read_auth(
    method: Method,
    caller: &Caller,
    users: &Users,
    request: &Bytes,
) -> Result<Option<Vec<u8>>, Error> {
    let header = None;
    let is_admin = caller.check_admin(users);
    let caller_user = match &caller.principal {
        Principal::User(name, _) if is_admin == Err(Error::PERMISSION_DENIED) => {
            users.users.get_key_value(name)
        }
        _ => None,
    };
    Ok(Some(match method {
        Method::UserGet => {
            let Name { name } = read(request)?;
            if caller_user.is_none_or(|(caller_user, _)| *caller_user != name) {
                is_admin?;
            }
            let user = users.users.get(&name).ok_or(Error::USER_NOT_FOUND)?;
            let roles = user.roles.iter().cloned().collect();
            RolesResponse { header, roles }.encode_to_vec()
        }
        Method::RoleGet => {
            let RoleName { role } = read(request)?;
            if caller_user.is_none_or(|(_, user)| !user.roles.contains(&role)) {
                is_admin?;
            }
            let perm = users.permissions(&role)?;
            AuthRoleGetResponse { header, perm }.encode_to_vec()
        }
        Method::AuthStatus => {
            is_admin?;
            let enabled = users.is_on;
            let auth_revision = users.revision();
            AuthStatusResponse {
                header,
                enabled,
                auth_revision,
            }
            .encode_to_vec()
        }
        Method::UserList => {
            is_admin?;
            let users = users.users.keys().cloned().collect();
            UsersResponse { header, users }.encode_to_vec()
        }
        Method::RoleList => {
            is_admin?;
            let roles = users.roles.keys().cloned().collect();
            RolesResponse { header, roles }.encode_to_vec()
        }
        _ => {
            is_admin?;
            return Ok(None);
        }
    }))
}

impl Etcd {
    pub(super) async fn auth(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        if request.len() > REQUEST_BYTES {
            return Err(Error::REQUEST_TOO_LARGE);
        }
        let store = self.current().await?;
        let revision = store.revision();
        let users = store.metadata.users.clone();
        drop(store);
        if method == Method::Authenticate {
            let token = self.log_in(&users, read(request)?).await?;
            return Ok(self.reply(
                revision,
                &AuthenticateResponse {
                    header: None,
                    token,
                },
            ));
        }
        if let Some(response) = read_auth(method, caller, &users, request)? {
            return Ok(self.frame(revision, response.len(), |out| out.extend(&response)));
        }
        let change = Action::Users(self.change_of(method, request).await?);
        Ok(self.reply_applied(&self.replicate(&caller.principal, change, &[]).await?))
    }

    async fn change_of(&self, method: Method, request: &Bytes) -> Result<UserChange, Error> {
        Ok(match method {
            Method::AuthEnable => UserChange::Enable,
            Method::AuthDisable => UserChange::Disable,
            Method::UserAdd => {
                let AuthUserAddRequest {
                    name,
                    password,
                    options,
                    hashed_password,
                } = read(request)?;
                let password = if options.is_some_and(|options| options.no_password) {
                    None
                } else {
                    Some(self.hash(password, &hashed_password).await?)
                };
                UserChange::AddUser(name, password)
            }
            Method::UserChangePassword => {
                let AuthUserChangePasswordRequest {
                    name,
                    password,
                    hashed_password,
                } = read(request)?;
                UserChange::SetPassword(name, self.hash(password, &hashed_password).await?)
            }
            Method::UserDelete => UserChange::DeleteUser(read::<Name>(request)?.name),
            Method::UserGrantRole => {
                let AuthUserGrantRoleRequest { user, role } = read(request)?;
                UserChange::GrantRole { user, role }
            }
            Method::UserRevokeRole => {
                let AuthUserRevokeRoleRequest { name: user, role } = read(request)?;
                UserChange::RevokeRole { user, role }
            }
            Method::RoleAdd => UserChange::AddRole(read::<Name>(request)?.name),
            Method::RoleDelete => UserChange::DeleteRole(read::<RoleName>(request)?.role),
            Method::RoleGrantPermission => {
                let AuthRoleGrantPermissionRequest { name, perm } = read(request)?;
                let Permission {
                    perm_type,
                    key,
                    range_end: end,
                } = perm.ok_or(Error::PERMISSION_NOT_GIVEN)?;
                UserChange::Permit(
                    name,
                    Grant {
                        kind: perm_type.0,
                        key,
                        end,
                    },
                )
            }
            _ => {
                let AuthRoleRevokePermissionRequest {
                    role,
                    key,
                    range_end: end,
                } = read(request)?;
                UserChange::Forbid { role, key, end }
            }
        })
    }

    /// Hashes a new password. Unlike etcd, rejects a bcrypt-hashed password, because the user would end up with an
    /// empty one.
    async fn hash(&self, text: String, hashed: &str) -> Result<Password, Error> {
        if text.is_empty() && !hashed.is_empty() {
            let text = "etcdserver: hashedPassword is not supported; send the password";
            return Err(Error::new(Code::InvalidArgument, text));
        }
        let mut password = Password {
            rounds: self.parts.config.password_rounds,
            salt: [0; 16],
            hash: [0; 32],
        };
        locked(&self.rng).fill_bytes(&mut password.salt);
        let _turn = self.hashing.acquire().await;
        let hashed = self.host.blocking(move |_| {
            let rounds = rounds(&password);
            let salt = password.salt;
            pbkdf2::derive(
                PBKDF2_HMAC_SHA256,
                rounds,
                &salt,
                text.as_bytes(),
                &mut password.hash,
            );
            password
        });
        Ok(hashed.await)
    }

    /// Returns a token for a name and password. An API key is its own token, regardless of the name.
    async fn log_in(&self, users: &Users, credentials: Credentials) -> Result<String, Error> {
        let has_keys = self.parts.backend.authenticator.asks_for_keys();
        if has_keys && let Ok(key) = credentials.password.parse() {
            match self.holder(&key).await {
                Ok(_) => return Ok(credentials.password),
                Err(error) if error != Error::INVALID_TOKEN => return Err(error),
                Err(_) => {}
            }
        }
        if !users.is_on {
            return Err(if has_keys {
                Error::AUTH_FAILED
            } else {
                Error::AUTH_NOT_ENABLED
            });
        }
        let user = users
            .users
            .get(&credentials.name)
            .ok_or(Error::AUTH_FAILED)?;
        let Some(password) = user.password.clone() else {
            let text = "auth: authentication failed, password was given for no password user";
            return Err(Error::new(Code::Unknown, text));
        };
        let _turn = self.hashing.acquire().await;
        let checked = self.host.blocking(move |_| {
            let text = credentials.password.as_bytes();
            pbkdf2::verify(
                PBKDF2_HMAC_SHA256,
                rounds(&password),
                &password.salt,
                text,
                &password.hash,
            )
        });
        checked.await.map_err(|_| Error::AUTH_FAILED)?;

        let Some(signer) = self.parts.backend.authenticator.signer().cloned() else {
            return self
                .issue(&credentials.name, user)
                .ok_or(Error::AUTH_FAILED);
        };
        let claims = UserClaims {
            exp: self.second().saturating_add(signer.ttl.as_secs()),
            revision: users.revision(),
            username: credentials.name,
        };
        Ok(self.host.blocking(move |_| signer.sign(&claims)).await)
    }
}
