//! The `[payouts]` section of a node's configuration.

use holdfast_api::ConfigError;
use serde::Deserialize;
use std::{collections::BTreeMap, fmt};
use url::Url;

/// `[payouts]`. Payouts require `ledger.enabled` on all members. They use `links.roots` and
/// `links.public_addresses_only`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PayoutsSection {
    /// Whether this node books entries, writes and delivers payment files, imports bank responses and calls webhooks.
    /// Requires the ledger. Must be the same on all members.
    pub enabled: bool,
    /// The directory or WebDAV URL from which the bank collects payment files.
    pub outbox: Option<String>,
    /// The directory or WebDAV URL to which the bank delivers its response files.
    pub inbox: Option<String>,
    /// The WebDAV user name.
    pub user: Option<String>,
    /// The WebDAV password.
    pub password: Option<Password>,
    /// The maximum size in bytes of an uploaded payout list or bank response file.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub upload_bytes: u64,
    /// Per-account settings for accounts at another bank, keyed by account id. Each table has `outbox`, `inbox`, `user`
    /// and `password`.
    pub accounts: BTreeMap<String, DropSection>,
}

/// The outbox and the inbox of one bank.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DropSection {
    /// This account's `payouts.outbox`.
    pub outbox: Option<String>,
    /// This account's `payouts.inbox`.
    pub inbox: Option<String>,
    /// This account's `payouts.user`.
    pub user: Option<String>,
    /// This account's `payouts.password`.
    pub password: Option<Password>,
}

/// A password. It is never printed.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl Default for PayoutsSection {
    fn default() -> Self {
        PayoutsSection {
            enabled: true,
            outbox: None,
            inbox: None,
            user: None,
            password: None,
            upload_bytes: 128 << 20,
            accounts: BTreeMap::new(),
        }
    }
}

impl PayoutsSection {
    /// Lists all outbox and inbox settings with their account ids. The first has no id, and is the default for all
    /// other accounts.
    pub(crate) fn drops(&self) -> Vec<(Option<String>, DropSection)> {
        let PayoutsSection {
            outbox,
            inbox,
            user,
            password,
            accounts,
            ..
        } = self.clone();
        let mut all = vec![(
            None,
            DropSection {
                outbox,
                inbox,
                user,
                password,
            },
        )];
        all.extend(accounts.into_iter().map(|(id, drop)| (Some(id), drop)));
        all
    }

    /// Returns true if payouts are enabled and an outbox or an inbox is configured.
    pub fn has_drop(&self) -> bool {
        let mut drops = self.drops().into_iter();
        self.enabled && drops.any(|(_, drop)| drop.outbox.or(drop.inbox).is_some())
    }

    /// Validates the section.
    ///
    /// # Errors
    /// Returns a message that names the invalid key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let drops = self.drops();
        let bare =
            |location: &Option<String>| Some(location.as_ref()?.trim_end_matches('/').to_owned());
        for (account, drop) in &drops {
            let table = match account {
                Some(id) => format!("payouts.accounts.{id}"),
                None => "payouts".to_owned(),
            };
            for (key, location) in [("outbox", &drop.outbox), ("inbox", &drop.inbox)] {
                if let Some(location) = location
                    && let Err(rule) = validate_location(location)
                {
                    return Err(ConfigError::new(format!("{table}.{key} {rule}")));
                }
            }

            let is_outbox =
                |(_, other): &(_, DropSection)| bare(&other.outbox) == bare(&drop.inbox);
            if drop.inbox.is_some() && drops.iter().any(is_outbox) {
                return Err(ConfigError::new(format!(
                    "{table}.inbox is also an outbox: the node would consume its own files"
                )));
            }
            if drop.user.is_some() != drop.password.is_some() {
                return Err(ConfigError::new(format!(
                    "{table}.user and {table}.password must be set together"
                )));
            }
        }
        Ok(())
    }
}

/// Validates an outbox or an inbox. The error is the rule that it violates.
fn validate_location(location: &str) -> Result<(), &'static str> {
    if !location.contains("://") {
        if location.is_empty()
            || location.starts_with('~')
            || location.split('/').any(|part| part == "..")
        {
            return Err("must be a directory without `..` or `~`, or a WebDAV URL");
        }
        return Ok(());
    }

    let Ok(url) = Url::parse(location) else {
        return Err("must be a URL such as https://files.example.org/outbox");
    };
    if !matches!(url.scheme(), "http" | "https") {
        return Err(
            "must be a directory or a WebDAV URL. For SFTP, mount the server with sshfs, or put `rclone serve webdav` \
             in front of it",
        );
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("must not contain a user name or password: set the keys `user` and `password`");
    }
    Ok(())
}
