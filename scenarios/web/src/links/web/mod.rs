//! A model web with known ground truth: hosts, pages, links in every HTML location, and their failure modes.
//!
//! A [`Web`] is generated from a seed and is immutable: it has no clock, sockets or state, and maps a [`Request`] to an
//! [`Reaction`]. [`serve`] runs it on a [`Host`](holdfast_host::Host)'s listeners, on loopback or in the simulator, and
//! records the requests. [`Truth`] lists the expected findings, with every acceptable verdict where correct checkers
//! may disagree. [`Conduct`] has the politeness rules.
//!
//! Invariants: every target has one expectation, every fault is linked from a page that a crawl reaches, and the same
//! seed and shape give a byte-identical web.

mod build;
mod cases;
mod expected;
mod location;
mod response;
pub mod serve;
mod shape;
mod text;

pub use build::resolve;
pub(crate) use cases::SCRIPT_PAGE;
pub use expected::{Expectation, Mismatch, Score, Truth, Verdict, normal};
pub use location::{DECOYS, LINK_LOCATIONS, LinkLocation};
pub use response::{Body, Fault, Reaction, Reply, Request};
pub use shape::{Addresses, StaticShape};

use response::Behaviour;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

/// A model web. Clones share the same data.
#[derive(Clone)]
pub struct Web(Arc<Model>);

struct Model {
    origins: Vec<Origin>,
    expected: Truth,
    links: Vec<Link>,
    /// The interned URLs that links refer to by index.
    names: Vec<String>,
}

/// The kind of certificate that an origin presents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Certificate {
    /// Valid, and signed by the authority that clients are configured to trust.
    Good,
    /// Signed by the trusted authority, but long expired.
    Expired,
    /// Signed by the trusted authority, but for another host name.
    WrongHost,
    /// Self-signed.
    SelfSigned,
    /// Signed by an untrusted authority.
    UnknownAuthority,
}

impl Certificate {
    /// All kinds.
    pub const ALL: [Certificate; 5] = [
        Certificate::Good,
        Certificate::Expired,
        Certificate::WrongHost,
        Certificate::SelfSigned,
        Certificate::UnknownAuthority,
    ];
}

/// A scheme, host and port, with the content served there.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The root URL, e.g. `http://site-7.example/`.
    base: String,
    /// The host and any non-default port, as in a `Host` header.
    authority: String,
    certificate: Option<Certificate>,
    exists: bool,
    listens: bool,
    /// URLs of the HTML pages that a crawl from the root reaches.
    pages: Vec<String>,
    conduct: Conduct,
    /// Behaviours by path and query.
    paths: BTreeMap<String, Behaviour>,
    /// Behaviours by path prefix, consulted after `paths`.
    prefixes: Vec<(String, Behaviour)>,
    fallback: Behaviour,
}

impl Origin {
    /// Returns the root URL, e.g. `http://site-7.example/`.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Returns the host and any non-default port, as clients send them.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Returns the certificate that it presents, or `None` without TLS.
    pub fn certificate(&self) -> Option<Certificate> {
        self.certificate
    }

    /// Returns whether its host name resolves.
    pub fn exists(&self) -> bool {
        self.exists
    }

    /// Returns whether it accepts connections.
    pub fn listens(&self) -> bool {
        self.listens
    }

    /// Returns the URLs of the HTML pages that a crawl from the root reaches, root first.
    pub fn pages(&self) -> &[String] {
        &self.pages
    }

    /// Returns its politeness rules.
    pub fn conduct(&self) -> &Conduct {
        &self.conduct
    }
}

/// The politeness rules of one origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conduct {
    /// The path prefixes that robots.txt disallows for all user agents.
    pub forbidden: Vec<String>,
    /// Whether everything except robots.txt is disallowed.
    pub forbids_all: bool,
    /// The minimum interval between the starts of two requests.
    pub min_gap: Duration,
    /// The path prefixes of crawler traps, each with the maximum acceptable number of requests.
    pub traps: Vec<(String, usize)>,
}

impl Conduct {
    /// Returns whether `target` (path and query) is disallowed.
    pub fn forbids(&self, target: &str) -> bool {
        let all = self.forbids_all && target != "/robots.txt";
        all || self.forbidden.iter().any(|begin| target.starts_with(begin))
    }
}

/// A link in the web.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    source: u32,
    target: u32,
    /// Its location in the page.
    pub location: LinkLocation,
}

impl Web {
    /// Returns the origins. Origin numbers are indexes into this slice.
    pub fn origins(&self) -> &[Origin] {
        &self.0.origins
    }

    /// Returns the origin that matches a `Host` header, ignoring case.
    pub fn origin_of(&self, authority: &str) -> Option<usize> {
        let mut origins = self.0.origins.iter();
        origins.position(|origin| origin.authority.eq_ignore_ascii_case(authority))
    }

    /// Returns the expectations for all targets.
    pub fn truth(&self) -> &Truth {
        &self.0.expected
    }

    /// Returns the expectations for the targets that one origin's pages link to, and for its decoy links.
    pub fn truth_of(&self, origin: usize) -> Truth {
        let base = &self.0.origins[origin].base;
        let links = self.links().filter(|(page, _, _)| page.starts_with(base));
        let mut linked: BTreeSet<String> = links.map(|(_, target, _)| target.to_string()).collect();
        let decoys = self.truth().iter().filter(|e| e.verdicts.is_empty());
        let ours = decoys.filter(|e| e.target.starts_with(base));
        linked.extend(ours.map(|e| e.target.clone()));
        self.0.expected.only(&linked)
    }

    /// Returns the source page, target and location of every link.
    pub fn links(&self) -> impl Iterator<Item = (&str, &str, LinkLocation)> {
        let name = |number: u32| self.0.names[number as usize].as_str();
        let links = self.0.links.iter();
        links.map(move |link| (name(link.source), name(link.target), link.location))
    }

    /// Returns the response of `origin` to `request`. This is a pure function.
    pub fn respond(&self, origin: usize, request: &Request<'_>) -> Reaction {
        self.behaviour(origin, request.target, request.path())
            .respond(request)
    }

    /// Returns whether one request for `target` is enough: it does not fail first and succeed later.
    pub fn is_steady(&self, origin: usize, target: &str) -> bool {
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        match self.behaviour(origin, target, path) {
            Behaviour::Always(Reaction::Reply(reply)) => {
                let status = reply.status.as_u16();
                let is_complete = matches!(reply.body, Body::Full(_) | Body::Chunked(_));
                is_complete && status < 500 && status != 429
            }
            Behaviour::ByCoding { .. } | Behaviour::Growing | Behaviour::Trap(_) => true,
            _ => false,
        }
    }

    fn behaviour(&self, origin: usize, target: &str, path: &str) -> &Behaviour {
        let origin = &self.0.origins[origin];
        let exact = origin.paths.get(target).or_else(|| origin.paths.get(path));
        exact.unwrap_or_else(|| {
            let mut prefixes = origin.prefixes.iter();
            let under = prefixes.find(|(begin, _)| path.starts_with(begin));
            under.map_or(&origin.fallback, |(_, behaviour)| behaviour)
        })
    }
}

impl fmt::Debug for Web {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Model { origins, links, .. } = &*self.0;
        write!(f, "Web({} origins, {} links)", origins.len(), links.len())
    }
}
