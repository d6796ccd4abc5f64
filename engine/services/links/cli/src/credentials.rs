//! The flags for authenticating to a site.

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use holdfast_links::{LinksSection, SiteSection};
use url::Url;

/// Headers that are sent only to the specified sites.
#[derive(Debug, Args)]
#[group(id = "site-credentials")]
pub struct Credentials {
    /// Send this header to the specified site only, such as 'Accept-Language: de'
    #[arg(long, value_name = "NAME: VALUE")]
    header: Vec<String>,
    /// Send this cookie to the specified site only
    #[arg(long, value_name = "NAME=VALUE")]
    cookie: Vec<String>,
    /// Log in to the specified site with HTTP basic authentication
    #[arg(long, value_name = "NAME:PASSWORD")]
    user: Option<String>,
}

/// A malformed flag of [`Credentials`].
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// This `--header` has no colon.
    #[error("invalid --header `{0}`: expected NAME: VALUE")]
    Header(String),
    /// This `--user` has no colon.
    #[error("invalid --user `{0}`: expected NAME:PASSWORD")]
    User(String),
}

impl Credentials {
    /// Adds the headers to `site`, and writes that into the configuration for the origins of `starts`.
    pub fn configure(
        &self,
        mut site: SiteSection,
        links: &mut LinksSection,
        starts: &[String],
    ) -> Result<(), CredentialsError> {
        let mut add = |name: &str, value: &str, between: &str| {
            let value = value.trim();
            let known = site.headers.entry(name.trim().to_ascii_lowercase());
            let header = known.or_default();
            if !header.is_empty() {
                header.push_str(between);
            }
            header.push_str(value);
        };
        for header in &self.header {
            let Some((name, value)) = header.split_once(':') else {
                return Err(CredentialsError::Header(header.clone()));
            };
            add(name, value, ", ");
        }
        for cookie in &self.cookie {
            add("cookie", cookie, "; ");
        }
        if let Some(user) = &self.user {
            if !user.contains(':') {
                return Err(CredentialsError::User(user.clone()));
            }
            add(
                "authorization",
                &format!("Basic {}", BASE64_STANDARD.encode(user)),
                "",
            );
        }
        if site != SiteSection::default() {
            let origins = starts.iter().flat_map(|start| origins(start));
            links
                .sites
                .extend(origins.map(|origin| (origin, site.clone())));
        }
        Ok(())
    }
}

/// Returns the origin of a URL and, for `http://`, also the `https://` origin, to which most sites redirect.
fn origins(start: &str) -> Vec<String> {
    let Ok(url) = Url::parse(start) else {
        return Vec::new();
    };
    let mut origins = vec![url.origin().ascii_serialization()];
    if url.scheme() == "http" && url.port().is_none() {
        origins.push(origins[0].replacen("http:", "https:", 1));
    }
    origins
}
