//! Users, roles and permissions: first with authentication off, and then on, while several users ask.

use super::Pair;
use holdfast_etcd::{Call, messages::*};
use holdfast_http::grpc::Channel;
use std::collections::BTreeMap;

const USERS: [&str; 7] = ["ann", "ann", "bob", "bob", "eve", "eve", ""];
const ROLES: [&str; 7] = ["one", "one", "two", "two", "three", "three", ""];
/// No two begin at the same key: etcd sorts permissions by that key alone, and not stably.
const RANGES: [(&str, &str); 7] = [
    ("a", "b"),
    ("a/", "a0"),
    ("b", "c"),
    ("b/1", ""),
    ("c", "\0"),
    ("\0", "a"),
    ("d", ""),
];
const ROOT: &str = "root";
/// The operations before authentication is turned on.
const BEFORE: usize = 200;

fn credentials(name: &str, password: &str) -> Credentials {
    Credentials {
        name: name.into(),
        password: password.into(),
    }
}

impl Pair {
    pub(super) async fn use_auth(&mut self, until: usize) {
        let anonymous = self.channels.clone();
        let before = self.operations + BEFORE;
        while self.goes_on(before) {
            self.manage().await;
        }
        if !self.goes_on(until) {
            return;
        }
        self.enable().await;
        self.generator.is_guarded = true;
        let root = self.log_in(&credentials(ROOT, "secret")).await;
        let root = root.expect("root logs in");
        let mut sessions = BTreeMap::new();
        while self.goes_on(until) {
            let name = self.generator.pick(&USERS);
            self.channels = sessions.get(name).unwrap_or(&anonymous).clone();
            match self.generator.below(20) {
                0..6 => {
                    self.channels = root.clone();
                    self.manage().await;
                }
                6..9 => {
                    self.channels = anonymous.clone();
                    let login = credentials(name, self.password());
                    sessions.extend(self.log_in(&login).await.map(|session| (name, session)));
                }
                9 => self.manage().await,
                10 => self.try_to_watch().await,
                _ => self.use_keys().await,
            }
        }
        self.channels = root;
        self.both(Call::USER_DELETE, &Name { name: ROOT.into() })
            .await;
        self.both(Call::AUTH_DISABLE, &Empty {}).await;
        self.channels = anonymous;
        self.generator.is_guarded = false;
    }

    fn password(&mut self) -> &'static str {
        self.generator
            .pick(&["usual", "usual", "usual", "usual", "öther"])
    }

    async fn enable(&mut self) {
        self.log_in(&credentials(ROOT, "secret")).await;
        self.both(Call::AUTH_ENABLE, &Empty {}).await;
        let user = AuthUserAddRequest {
            name: ROOT.into(),
            password: "secret".into(),
            ..AuthUserAddRequest::default()
        };
        self.both(Call::USER_ADD, &user).await;
        self.both(Call::AUTH_ENABLE, &Empty {}).await;
        let grant = AuthUserGrantRoleRequest {
            user: ROOT.into(),
            role: ROOT.into(),
        };
        self.both(Call::USER_GRANT_ROLE, &grant).await;
        self.both(Call::AUTH_ENABLE, &Empty {}).await;
    }

    /// Returns channels that carry each side's own token.
    async fn log_in(&mut self, login: &Credentials) -> Option<[Channel; 2]> {
        let mut tokens = Vec::new();
        let take =
            |_: &_, reply: &mut AuthenticateResponse| tokens.push(std::mem::take(&mut reply.token));
        self.both_with(Call::AUTHENTICATE, login, take).await.ok()?;
        let with = |side: usize| Some(self.channels[side].clone().with("token", tokens.get(side)?));
        Some([with(0)?, with(1)?])
    }

    async fn manage(&mut self) {
        match self.generator.below(21) {
            0 => self.both(Call::AUTH_STATUS, &Empty {}).await,
            1..11 => self.manage_user().await,
            _ => self.manage_role().await,
        }
    }

    async fn manage_user(&mut self) {
        let (name, role): (String, String) = (
            self.generator.pick(&USERS).into(),
            self.generator.pick(&ROLES).into(),
        );
        let password = self.password().into();
        match self.generator.below(20) {
            0..5 => {
                let no_password = self.generator.one_in(4);
                let options = self
                    .generator
                    .seldom(2, |_| Some(UserAddOptions { no_password }));
                self.both(
                    Call::USER_ADD,
                    &AuthUserAddRequest {
                        name,
                        password,
                        options,
                        hashed_password: String::new(),
                    },
                )
                .await;
            }
            // etcd takes this for a client without a token that asks about itself. We ask it for a token.
            5..8 if self.generator.is_guarded && name.is_empty() => {}
            5..8 => self.both(Call::USER_GET, &Name { name }).await,
            8 => self.both(Call::USER_LIST, &Empty {}).await,
            9 => self.both(Call::USER_DELETE, &Name { name }).await,
            10 => {
                self.both(
                    Call::USER_CHANGE_PASSWORD,
                    &AuthUserChangePasswordRequest {
                        name,
                        password,
                        hashed_password: String::new(),
                    },
                )
                .await
            }
            11..18 => {
                self.both(
                    Call::USER_GRANT_ROLE,
                    &AuthUserGrantRoleRequest { user: name, role },
                )
                .await
            }
            _ => {
                self.both(
                    Call::USER_REVOKE_ROLE,
                    &AuthUserRevokeRoleRequest { name, role },
                )
                .await
            }
        }
    }

    async fn manage_role(&mut self) {
        let role = self.generator.pick(&ROLES).into();
        let (key, range_end) = self.generator.pick(&RANGES);
        let key = key.into();
        let range_end = range_end.into();
        match self.generator.below(22) {
            0..4 => self.both(Call::ROLE_ADD, &Name { name: role }).await,
            4..7 => self.both(Call::ROLE_GET, &RoleName { role }).await,
            7 => self.both(Call::ROLE_LIST, &Empty {}).await,
            8 => self.both(Call::ROLE_DELETE, &RoleName { role }).await,
            9..19 => {
                let perm_type = PermissionType(self.generator.pick(&[0, 1, 2, 2]));
                let perm = Some(Permission {
                    perm_type,
                    key,
                    range_end,
                });
                self.both(
                    Call::ROLE_GRANT_PERMISSION,
                    &AuthRoleGrantPermissionRequest { name: role, perm },
                )
                .await;
            }
            _ => {
                let request = AuthRoleRevokePermissionRequest {
                    role,
                    key,
                    range_end,
                };
                self.both(Call::ROLE_REVOKE_PERMISSION, &request).await;
            }
        }
    }
}
