//! The check of the `Host` header, against DNS rebinding: the owner of a domain can point it at 127.0.0.1, and the
//! browser then treats a local node as that domain's own server.

use crate::{
    protocol::problem::{Problem, ProblemKind},
    server::origin::{is_address, target_authority},
};
use http::{HeaderValue, Version, header, request::Parts};
use std::net::Ipv4Addr;

/// The names by which clients may reach a node, besides IP addresses and `localhost`.
#[derive(Clone, Debug)]
pub struct AllowedHosts {
    names: Vec<String>,
    allows_single_labels: bool,
}

impl AllowedHosts {
    /// Allows host names, and the hosts of URLs or origins. `*` allows all.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a String>) -> AllowedHosts {
        let host = |name: &String| {
            let rest = name.rsplit("://").next().unwrap_or_default();
            let host = rest.split([':', '/']).next().unwrap_or_default();
            host.to_ascii_lowercase()
        };
        AllowedHosts {
            names: names.into_iter().map(host).collect(),
            allows_single_labels: false,
        }
    }

    /// Also allows names without a dot, such as a container's or a proxy's upstream. No web site has such a name.
    #[must_use]
    pub fn with_single_labels(mut self) -> AllowedHosts {
        self.allows_single_labels = true;
        self
    }

    pub(crate) fn check(&self, head: &Parts) -> Result<(), Problem> {
        // Browsers use HTTP/2 only with TLS, and gRPC clients send arbitrary authorities.
        if head.version >= Version::HTTP_2 {
            return Ok(());
        }
        // Most requests name an address, and parsing an authority allocates.
        let header = head.headers.get(header::HOST);
        if head.uri.authority().is_none() && header.is_some_and(is_plain_address) {
            return Ok(());
        }
        let Some(authority) = target_authority(head).filter(|named| !is_address(named)) else {
            return Ok(());
        };

        let host = authority.host().trim_end_matches('.').to_ascii_lowercase();
        let is_local = host == "localhost" || host.ends_with(".localhost");
        let is_local = is_local || self.allows_single_labels && !host.contains('.');
        if is_local || self.names.iter().any(|name| name == "*" || *name == host) {
            return Ok(());
        }
        let detail = format!("host `{host:.200}` is not allowed: it is not listed in http.hosts");
        Err(Problem::new(ProblemKind::ForeignOrigin, detail))
    }
}

/// Whether a `Host` header is `localhost` or an IPv4 address, with or without a port.
fn is_plain_address(header: &HeaderValue) -> bool {
    let text = header.to_str().unwrap_or_default();
    let without_digits = text.trim_end_matches(|character: char| character.is_ascii_digit());
    let host = without_digits.strip_suffix(':').unwrap_or(text);
    host == "localhost" || host.parse::<Ipv4Addr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_local_names_and_listed_names_are_allowed() {
        let names = ["db.example", "https://App.example:8443"].map(String::from);
        let is_allowed = |host: &str| {
            let request = http::Request::get("/").header("host", host).body(());
            let head = request.unwrap().into_parts().0;
            AllowedHosts::new(&names).check(&head).is_ok()
        };

        let allowed = "127.0.0.1:7480 [::1]:1 LOCALHOST a.localhost:1 db.example.:1 app.example";
        assert!(allowed.split(' ').all(is_allowed));
        let foreign = "other.example:7480 localhost.example 127.0.0.1.example x.db.example node";
        assert!(!foreign.split(' ').any(is_allowed));
    }
}
