//! The URLs in etcd's flags.

use super::{error::FlagError, parse::Flags};
use std::{
    net::{Ipv4Addr, SocketAddr},
    str::FromStr,
};

/// An `http` or `https` URL with a host and a port, and nothing else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    pub is_secure: bool,
    /// `host:port`, as it was written.
    pub address: String,
}

/// The reason that a URL cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    #[error("Unix sockets are not supported")]
    UnixSocket,
    #[error("`{0}` must begin with http:// or https://")]
    Scheme(String),
    #[error("`{0}` must have a host and a port, and no path, as in http://10.0.0.1:2379")]
    Authority(String),
    #[error(
        "expected IP in URL for binding ({0}): use an IP address of this machine, localhost or 0.0.0.0"
    )]
    NotBindable(Url),
}

impl FromStr for Url {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Url, UrlError> {
        let is_secure = match text.split_once("://") {
            Some(("http", _)) => false,
            Some(("https", _)) => true,
            Some(("unix" | "unixs", _)) => return Err(UrlError::UnixSocket),
            _ => return Err(UrlError::Scheme(text.to_owned())),
        };
        match holdfast_kv::peer_address(text) {
            Some(address) if text.trim_end_matches('/').ends_with(&address) => {
                Ok(Url { is_secure, address })
            }
            _ => Err(UrlError::Authority(text.to_owned())),
        }
    }
}

impl Url {
    /// Parses the URLs of a flag, removing duplicates.
    pub fn from_flag(flags: &Flags, name: &str) -> Result<Vec<Url>, FlagError> {
        let mut urls = Vec::new();
        for text in flags.list(name) {
            let url = Url::from_str(text).map_err(|error| flags.invalid(name, error))?;
            if !urls.contains(&url) {
                urls.push(url);
            }
        }
        Ok(urls)
    }

    /// Returns the address to listen on.
    fn socket(&self) -> Result<SocketAddr, UrlError> {
        let local = self.address.strip_prefix("localhost:");
        let local = local.and_then(|port| Some((Ipv4Addr::LOCALHOST, port.parse().ok()?).into()));
        local
            .or(self.address.parse().ok())
            .ok_or_else(|| UrlError::NotBindable(self.clone()))
    }
}

impl std::fmt::Display for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.address)
    }
}

/// The addresses of a `--listen-*-urls` flag.
#[derive(Debug, Default)]
pub struct Listening {
    pub is_secure: bool,
    pub sockets: Vec<SocketAddr>,
}

impl Listening {
    pub fn from_flag(flags: &Flags, name: &str) -> Result<Listening, FlagError> {
        let urls = Url::from_flag(flags, name)?;
        let is_secure = urls.iter().any(|url| url.is_secure);
        if urls.iter().any(|url| url.is_secure != is_secure) {
            let reason = "http and https cannot be mixed: these URLs share one TLS configuration";
            return Err(flags.invalid(name, reason));
        }
        let mut sockets = Vec::new();
        for url in urls {
            let socket = url.socket().map_err(|error| flags.invalid(name, error))?;
            if !sockets.contains(&socket) {
                sockets.push(socket);
            }
        }
        Ok(Listening { is_secure, sockets })
    }
}
