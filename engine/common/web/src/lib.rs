//! Web standards without network access: robots.txt, link extraction, and URL equivalence.
//!
//! Pure functions over bytes and text: no host, clock or tasks. Input is untrusted: every result is bounded by
//! [`Limits`], malformed input yields a partial result and a typed problem, and nothing panics.
//!
//! To process a page, [`charset`] decodes its bytes, [`page`] extracts the links, fragments and metadata, and [`urls`]
//! resolves each link. Style sheets ([`css`]), sitemaps and feeds ([`sitemap`]) and response headers ([`header`])
//! produce the same [`Link`] type.
//!
//! [`sitemap`] also writes sitemaps, and [`warc`] reads and writes web archives.

pub mod address;
pub mod charset;
pub mod css;
mod fragments;
pub mod gzip;
pub mod header;
mod limits;
mod link;
pub mod markdown;
pub mod page;
pub mod robots;
pub mod sitemap;
pub mod soft404;
pub mod srcset;
mod text;
pub mod traps;
pub mod urls;
pub mod warc;

pub use fragments::Fragments;
pub use limits::{Limits, Problem};
pub use link::{Link, LinkKind, Rel};
pub use page::Page;
pub use robots::Robots;
pub use urls::{Scheme, Target, UrlProblem, WebTarget};
