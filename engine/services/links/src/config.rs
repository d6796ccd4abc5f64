//! The `[links]` section of a node's configuration.

use crate::{Choice, InvalidChoice, LinksSettings, report::PathMap};
use holdfast_api::ConfigError;
use holdfast_http::{Addresses, Origin, RequestError, tls::Roots};
use holdfast_units as units;
use holdfast_web::robots::ProductToken;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use serde::Deserialize;
use std::{collections::BTreeMap, fmt, path::PathBuf, str::FromStr, time::Duration};
use url::Url;

/// `[links]`
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LinksSection {
    /// Whether this node checks links when it is the leader. Jobs are stored either way.
    pub enabled: bool,
    /// The crawler's name in robots.txt: letters, `-` and `_`. With the default, a name in `user_agent` takes precedence.
    pub product: String,
    /// The `User-Agent` header. If empty, it is built from `product` and the version.
    pub user_agent: String,
    /// The maximum number of requests in flight to one host.
    pub per_host: usize,
    /// The maximum total number of requests in flight.
    pub in_flight: usize,
    /// Timeout for one link, including redirects.
    #[serde(deserialize_with = "units::duration")]
    pub timeout: Duration,
    /// Timeout for establishing a connection.
    #[serde(deserialize_with = "units::duration")]
    pub connect_timeout: Duration,
    /// Whether to request only public addresses, so that clients cannot probe the internal network through this node.
    /// Set it if untrusted clients can start checks.
    pub public_addresses_only: bool,
    /// A PEM file with the certificates to trust instead of the bundled ones.
    pub roots: Option<PathBuf>,
    /// Time after the checking node's last heartbeat at which another node takes over.
    #[serde(deserialize_with = "units::duration")]
    pub lease: Duration,
    /// Regular expressions for URLs to skip.
    pub exclude: Vec<String>,
    /// Regular expressions for URLs to check even if `exclude` matches. If `exclude` is empty, only these are checked.
    pub include: Vec<String>,
    /// Additional status codes that count as success, such as `["403", "500-599"]`.
    pub accept: Vec<String>,
    /// Per-site settings (`headers` and `ignore_robots`), keyed by origin, such as
    /// `[links.sites."https://staging.example.org"]`.
    pub sites: BTreeMap<String, SiteSection>,
    /// The mapping from URLs to local files, when files are being checked.
    #[serde(skip)]
    pub paths: Option<PathMap>,
}

/// A `[links.sites."ORIGIN"]` section.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SiteSection {
    /// Headers that are sent to this origin only, such as `Authorization` or `Cookie`.
    pub headers: BTreeMap<String, String>,
    /// Whether to ignore the rules and the crawl delay in this site's robots.txt.
    pub ignore_robots: bool,
}

impl fmt::Debug for SiteSection {
    /// Omits the headers' values, which may be passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SiteSection")
            .field("headers", &self.headers.keys())
            .field("ignore_robots", &self.ignore_robots)
            .finish()
    }
}

/// The reason why the sites or the filters of `[links]` are invalid.
#[derive(Debug, thiserror::Error)]
enum SectionError {
    #[error("links.sites: `{0}` is not a valid origin, such as `https://staging.example.org`")]
    Origin(String),
    #[error(
        "links.sites.headers: the value of {name} contains characters that are not allowed in a header"
    )]
    HeaderValue { name: String },
    #[error("links.sites.headers: {0}")]
    Header(#[from] RequestError),
    #[error("links.{key}: {error}")]
    Filter {
        key: &'static str,
        error: InvalidChoice,
    },
}

impl SiteSection {
    fn headers(&self) -> Result<HeaderMap, SectionError> {
        let mut headers = HeaderMap::new();
        for (name, text) in &self.headers {
            let value = HeaderValue::from_str(text)
                .map_err(|_| SectionError::HeaderValue { name: name.clone() })?;
            if name.eq_ignore_ascii_case("cookie") {
                headers.append(header::COOKIE, value);
                continue;
            }
            // Check that the HTTP client accepts the header.
            let url = Url::parse("http://localhost/").expect("a URL");
            holdfast_http::Request::get(url).header(name, text)?;
            let name = HeaderName::from_str(name).expect("a request has taken it");
            headers.append(name, value);
        }
        Ok(headers)
    }
}

impl Default for LinksSection {
    fn default() -> Self {
        let settings = LinksSettings::default();
        LinksSection {
            enabled: true,
            product: settings.product.as_str().to_owned(),
            user_agent: settings.user_agent,
            per_host: settings.per_host,
            in_flight: settings.in_flight,
            timeout: settings.timeout,
            connect_timeout: settings.connect_timeout,
            public_addresses_only: false,
            roots: None,
            lease: settings.lease,
            exclude: Vec::new(),
            include: Vec::new(),
            accept: Vec::new(),
            sites: BTreeMap::new(),
            paths: None,
        }
    }
}

impl LinksSection {
    /// Checks the section's values.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if let Err(error) = ProductToken::new(&self.product) {
            return Err(ConfigError::new(format!("links.product: {error}")));
        }
        if HeaderValue::from_str(&self.user_agent).is_err() {
            return Err(ConfigError::new(
                "links.user_agent is not a valid header value",
            ));
        }
        for (name, value) in [("per_host", self.per_host), ("in_flight", self.in_flight)] {
            if !(1..=10_000).contains(&value) {
                return Err(ConfigError::new(format!(
                    "links.{name} must be between 1 and 10,000"
                )));
            }
        }
        let second = Duration::from_secs(1);
        if self.lease < second / 4 || self.lease > second * 600 {
            return Err(ConfigError::new(
                "links.lease must be between 250 ms and 10 min",
            ));
        }

        let invalid = |error: SectionError| ConfigError::new(error.to_string());
        self.site_headers().map_err(invalid)?;
        self.choice().map_err(invalid)?;
        Ok(())
    }

    fn sites(&self) -> impl Iterator<Item = Result<(Origin, &SiteSection), SectionError>> {
        self.sites.iter().map(|(text, site)| {
            let origin = Url::parse(text).ok().and_then(|url| Origin::of(&url).ok());

            origin
                .map(|origin| (origin, site))
                .ok_or_else(|| SectionError::Origin(text.clone()))
        })
    }

    fn site_headers(&self) -> Result<BTreeMap<Origin, HeaderMap>, SectionError> {
        let headers = self.sites().map(|found| {
            let (origin, site) = found?;
            Ok((origin, site.headers()?))
        });
        headers.collect()
    }

    fn choice(&self) -> Result<Choice, SectionError> {
        let choice = Choice::read(&self.exclude, &self.include, &self.accept);
        let mut choice = choice.map_err(|error| {
            let key = match &error {
                InvalidChoice::Pattern { pattern, .. } if self.exclude.contains(pattern) => {
                    "exclude"
                }
                InvalidChoice::Pattern { .. } => "include",
                InvalidChoice::Status(_) => "accept",
            };
            SectionError::Filter { key, error }
        })?;
        for found in self.sites() {
            let (origin, site) = found?;
            if site.ignore_robots {
                choice.open.insert(origin);
            }
        }
        choice.paths.clone_from(&self.paths);
        Ok(choice)
    }

    /// Builds the service's settings. `roots` is the content of the certificate file.
    ///
    /// # Panics
    /// Panics if the section is invalid.
    pub fn settings(&self, roots: Option<String>) -> LinksSettings {
        let mut product = ProductToken::new(&self.product).expect("it is valid");
        if product == LinksSettings::default().product {
            product = product.for_user_agent(&self.user_agent);
        }

        LinksSettings {
            product,
            user_agent: self.user_agent.clone(),
            per_host: self.per_host,
            in_flight: self.in_flight,
            timeout: self.timeout,
            connect_timeout: self.connect_timeout,
            addresses: if self.public_addresses_only {
                Addresses::Public
            } else {
                Addresses::Any
            },
            roots: roots.map_or(Roots::Bundled, Roots::Pem),
            lease: self.lease,
            own_headers: self.site_headers().expect("they are valid"),
            choice: self.choice().expect("it is valid"),
            ..LinksSettings::default()
        }
    }
}
