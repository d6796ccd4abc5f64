//! The `[invoices]` section of a node's configuration.

use crate::render::Format;
use holdfast_api::ConfigError;
use serde::Deserialize;
use std::{fmt, path::PathBuf};
use url::Url;

/// `[invoices]`. Must be the same on all cluster members, because the leader does the work. Invoices trust the
/// certificates in `links.roots`, and their webhooks obey `links.public_addresses_only`. Secrets can be set in the
/// environment, such as `HOLDFAST_INVOICES__SMTP_PASSWORD`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct InvoicesSection {
    /// Whether this node, as leader, books entries, sends emails, charges customers, calls webhooks and bills
    /// subscriptions. Invoices are stored either way.
    pub enabled: bool,
    /// The mail server: `smtp://host:587` with STARTTLS, or `smtps://host:465`.
    pub smtp: Option<String>,
    /// The SMTP user name.
    pub smtp_user: Option<String>,
    /// The SMTP password.
    pub smtp_password: Option<Secret>,
    /// Sends email without TLS. A server on loopback never requires TLS.
    pub smtp_plain: bool,
    /// The format of the email attachment: `pdf`, or `ubl` or `cii` for a plain e-invoice.
    pub attachment: Format,
    /// The Stripe API secret key.
    pub stripe_key: Option<Secret>,
    /// The secret with which Stripe signs the events that it sends to `/stripe/events`.
    pub stripe_webhook_secret: Option<Secret>,
    /// The base URL of the Stripe API.
    pub stripe_url: String,
}

impl Default for InvoicesSection {
    fn default() -> Self {
        InvoicesSection {
            enabled: true,
            smtp: None,
            smtp_user: None,
            smtp_password: None,
            smtp_plain: false,
            attachment: Format::Pdf,
            stripe_key: None,
            stripe_webhook_secret: None,
            stripe_url: "https://api.stripe.com".to_owned(),
        }
    }
}

/// `[pdf]`. Should be the same on all cluster members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PdfSection {
    /// TrueType or OpenType files for the scripts other than Latin, Greek and Cyrillic, in order of preference.
    pub fonts: Vec<PathBuf>,
}

/// A password or a key. It is never printed.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl InvoicesSection {
    /// Validates the settings.
    ///
    /// # Errors
    /// Returns a message that names the invalid key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if let Some(smtp) = &self.smtp {
            let Some(url) = parse_url(smtp, ["smtp", "smtps"]) else {
                return Err(ConfigError::new(
                    "invoices.smtp must be a URL such as smtp://mail.example.org:587 or smtps://mail.example.org:465",
                ));
            };
            if !url.username().is_empty() || url.password().is_some() {
                return Err(ConfigError::new(
                    "invoices.smtp must not contain a user name or password: set invoices.smtp_user and invoices.smtp_password",
                ));
            }
        }
        if self.smtp_user.is_some() != self.smtp_password.is_some() {
            return Err(ConfigError::new(
                "invoices.smtp_user and invoices.smtp_password must be set together",
            ));
        }
        if parse_url(&self.stripe_url, ["http", "https"]).is_none() {
            return Err(ConfigError::new(
                "invoices.stripe_url must be a URL such as https://api.stripe.com",
            ));
        }
        Ok(())
    }
}

/// Parses a URL that has a host and one of these schemes.
fn parse_url(text: &str, schemes: [&str; 2]) -> Option<Url> {
    let url = Url::parse(text).ok();
    url.filter(|url| schemes.contains(&url.scheme()) && url.has_host())
}
