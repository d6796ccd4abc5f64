//! The kinds of model web.

use super::{
    Certificate, Model, Web,
    build::{Builder, Case, CaseKind, Role},
    cases::{self, Policy},
};
use rand::{RngExt, seq::SliceRandom};
use std::{net::SocketAddr, sync::Arc};

/// The addresses of a static site's origins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The site.
    pub site: SocketAddr,
    /// An external site.
    pub partner: SocketAddr,
    /// A site that responds with 200 to every request.
    pub soft: SocketAddr,
    /// An address where nothing listens.
    pub closed_port: SocketAddr,
    /// The TLS servers, by certificate kind. Empty for no TLS.
    pub tls: Vec<(Certificate, SocketAddr)>,
}

/// The parameters of a loopback site for benchmarks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticShape {
    /// The number of ordinary pages.
    pub pages: usize,
    /// The number of links per page.
    pub links: usize,
    /// The number of targets that a checker must report. Each kind of fault is used once, in random order; the rest are
    /// plain 404s.
    pub faults: usize,
    /// Whether to include cases that make a client wait.
    pub slow: bool,
    /// The addresses of the origins.
    pub addresses: Addresses,
}

impl StaticShape {
    /// Returns the benchmark's shape: 2,000 pages with 27 links each, and one fault of every kind that is not slow.
    pub fn benchmark(addresses: Addresses) -> Self {
        StaticShape {
            pages: 2000,
            links: 27,
            faults: Self::kinds(false),
            slow: false,
            addresses,
        }
    }

    /// Returns the number of fault kinds, including the slow ones if `slow` is set.
    pub fn kinds(slow: bool) -> usize {
        let all = cases::all().into_iter();
        let faults = all.filter(|case| case.kind == CaseKind::Fault && (slow || !case.is_slow));
        faults.count()
    }

    #[cfg(test)]
    pub(super) fn for_tests() -> Self {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let tls = Certificate::ALL.into_iter().zip((9005..).map(at));
        StaticShape {
            pages: 40,
            slow: true,
            ..StaticShape::benchmark(Addresses {
                site: at(9001),
                partner: at(9002),
                soft: at(9003),
                closed_port: at(9004),
                tls: tls.collect(),
            })
        }
    }
}

/// Creates the origins of a static site. The site itself is origin 0.
pub(super) fn lay_out(builder: &mut Builder, shape: &StaticShape, pages: usize) {
    let at = &shape.addresses;
    let site = builder.add_origin(Role::Site, &at.site.to_string(), pages);
    cases::set_robots(builder, site, Policy::Strict);
    builder.add_origin(Role::Partner, &at.partner.to_string(), 0);
    builder.add_origin(Role::Soft, &at.soft.to_string(), 0);
    builder.add_origin(Role::ClosedPort, &at.closed_port.to_string(), 0);
    // This top-level domain is not delegated. Checkers skip the reserved `.invalid` (RFC 6761) without a lookup.
    builder.add_origin(Role::Nowhere, "no-such-host.nowhere", 0);
    for (certificate, address) in &at.tls {
        builder.add_origin(Role::Tls(*certificate), &address.to_string(), 0);
    }
}

impl From<Model> for Web {
    fn from(model: Model) -> Self {
        Web(Arc::new(model))
    }
}

impl Web {
    /// Generates one site with the faults that are possible on loopback. It is origin 0, and a crawl starts at its
    /// root.
    pub fn static_site(seed: u64, shape: &StaticShape) -> Web {
        let mut builder = Builder::new(seed);
        lay_out(&mut builder, shape, shape.pages);
        let fit = |case: &Case, builder: &Builder| {
            (shape.slow || !case.is_slow) && case.needs.is_none_or(|role| builder.has(role))
        };
        let all = cases::all();
        let (mut faults, others): (Vec<Case>, Vec<Case>) = all
            .into_iter()
            .filter(|case| fit(case, &builder))
            .partition(|case| case.kind == CaseKind::Fault);
        faults.shuffle(&mut builder.rng);
        for i in 0..shape.faults {
            match faults.get(i) {
                Some(case) => builder.set(0, case, 0),
                None => builder.set(0, &cases::plain(), 1 + i - faults.len()),
            }
        }
        for case in &others {
            builder.set(0, case, 0);
        }
        builder.finish(shape.links).into()
    }

    /// Generates `hosts` small named sites that link to each other, plus a few hosts of each special role. None uses
    /// TLS, because keys cannot be derived from the seed.
    pub fn simulated(seed: u64, hosts: usize) -> Web {
        Web::simulated_without(seed, hosts, &[])
    }

    /// Generates a simulated web without the cases named in `left_out`.
    pub fn simulated_without(seed: u64, hosts: usize, left_out: &[&str]) -> Web {
        let mut builder = Builder::new(seed);
        for i in 0..hosts.max(1) {
            let name = match i % 10 {
                7 => format!("b\u{fc}cher-{i}.example"),
                3 => format!("www.site-{i}.example:8080"),
                _ => format!("site-{i}.example"),
            };
            let pages = builder.rng.random_range(2..8);
            let site = builder.add_origin(Role::Site, &name, pages);
            let policy = builder.rng.random_range(0..Policy::MIX.len());
            // Crawls start at the first site.
            let policy = if i == 0 {
                Policy::Private
            } else {
                Policy::MIX[policy]
            };
            cases::set_robots(&mut builder, site, policy);
        }
        for i in 0..1 + hosts / 20 {
            builder.add_origin(Role::Partner, &format!("partner-{i}.example"), 0);
            builder.add_origin(Role::Soft, &format!("soft-{i}.example"), 0);
            builder.add_origin(Role::ClosedPort, &format!("refusing-{i}.example"), 0);
            builder.add_origin(Role::Nowhere, &format!("nowhere-{i}.example"), 0);
        }
        let all: Vec<Case> = cases::all()
            .into_iter()
            .filter(|case| case.needs.is_none_or(|role| builder.has(role)))
            .filter(|case| !left_out.contains(&case.name))
            .collect();
        for site in builder.of_role(Role::Site) {
            if builder.conduct(site).forbids_all {
                continue;
            }
            let count = builder.rng.random_range(4..12);
            for number in 0..count {
                let case = all[builder.rng.random_range(0..all.len())];
                // Paths on shared hosts include this number, so it must be unique across the web.
                builder.set(site, &case, site * 100 + number);
            }
        }
        builder.cross_link(hosts * 3);
        for site in builder.of_role(Role::Site).into_iter().step_by(3) {
            if !builder.conduct(site).forbids_all {
                builder.set(site, &cases::script_page(), site * 100 + 99);
            }
        }
        builder.finish(6).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::web::{Reaction, Request, Verdict};
    use http::{HeaderMap, Method};
    use std::collections::BTreeSet;

    fn status(web: &Web, target: &str) -> Option<u16> {
        let url = url::Url::parse(target).unwrap();
        let port = url.port().map_or(String::new(), |port| format!(":{port}"));
        let authority = format!("{}{port}", url.host_str().unwrap());
        let origin = web.origin_of(&authority)?;
        let query = url
            .query()
            .map_or(String::new(), |query| format!("?{query}"));
        let reaction = web.respond(
            origin,
            &Request {
                method: &Method::GET,
                target: &format!("{}{query}", url.path()),
                headers: &HeaderMap::new(),
                attempt: 1,
            },
        );
        reaction.status().map(|status| status.as_u16())
    }

    #[test]
    fn the_benchmark_has_the_requested_faults() {
        for (faults, slow) in [(100, false), (7, true), (300, true)] {
            let shape = StaticShape {
                faults,
                slow,
                ..StaticShape::for_tests()
            };
            let web = Web::static_site(3, &shape);
            assert_eq!(web.truth().faults(), faults);
            assert_eq!(web.truth_of(0).faults(), faults, "all are linked");
        }
    }

    #[test]
    fn ordinary_targets_return_200_and_dead_links_do_not() {
        for web in [
            Web::static_site(5, &StaticShape::for_tests()),
            Web::simulated(5, 60),
        ] {
            let ordinary =
                |e: &&crate::links::web::Expectation| e.case == "page" || e.case == "asset";
            for e in web.truth().iter().filter(ordinary) {
                assert_eq!(status(&web, &e.target), Some(200), "{}", e.target);
            }
            let gone = |e: &&crate::links::web::Expectation| e.verdicts == [Verdict::Dead];
            for e in web.truth().iter().filter(gone) {
                assert_ne!(status(&web, &e.target), Some(200), "{}", e.target);
            }
        }
    }

    #[test]
    fn every_page_that_holds_a_link_is_reached_and_responds() {
        let web = Web::static_site(9, &StaticShape::for_tests());
        let pages: BTreeSet<&str> = web.origins()[0]
            .pages()
            .iter()
            .map(String::as_str)
            .collect();
        assert_eq!(pages.len(), web.origins()[0].pages().len());
        for page in &pages {
            let moved = status(&web, page);
            assert!(matches!(moved, Some(200)), "{page}: {moved:?}");
        }
        // A page is linked from the root by pages that are linked from it, and so on.
        let mut reached = BTreeSet::from([pages.iter().copied().next().unwrap()]);
        loop {
            let before = reached.len();
            let links = web.links().filter(|(page, _, _)| reached.contains(page));
            let found: Vec<&str> = links.map(|(_, target, _)| target).collect();
            reached.extend(found);
            reached.insert(pages.iter().find(|p| p.ends_with("/p/0.html")).unwrap());
            if reached.len() == before {
                break;
            }
        }
        let mut lost = pages.iter().filter(|page| !reached.contains(*page));
        assert_eq!(lost.next(), None);
    }

    #[test]
    fn simulated_web_is_deterministic_per_seed() {
        let dump = |seed| {
            let web = Web::simulated(seed, 30);
            let links: Vec<String> = web.links().map(|link| format!("{link:?}")).collect();
            let mut text = format!("{:?}{links:?}", web.truth());
            for (i, origin) in web.origins().iter().enumerate() {
                for page in origin.pages() {
                    let path = page.trim_start_matches(origin.base());
                    let target = format!("/{path}");
                    let reaction = web.respond(
                        i,
                        &Request {
                            method: &Method::GET,
                            target: &target,
                            headers: &HeaderMap::new(),
                            attempt: 1,
                        },
                    );
                    assert!(matches!(reaction, Reaction::Reply(_)), "{page}");
                    text += &format!("{reaction:?}");
                }
            }
            text
        };
        assert_eq!(dump(1), dump(1));
        assert_ne!(dump(1), dump(2));
    }

    #[test]
    fn a_simulated_web_has_idn_hosts_and_hosts_that_do_not_exist() {
        let web = Web::simulated(2, 100);
        let origins = web.origins();
        assert!(origins.iter().any(|o| o.authority().starts_with("xn--")));
        assert!(origins.iter().any(|o| o.authority().ends_with(":8080")));
        assert!(origins.iter().any(|o| !o.exists()));
        assert!(origins.iter().any(|o| o.exists() && !o.listens()));
        assert!(origins.iter().any(|o| !o.conduct().min_gap.is_zero()));
        assert!(web.truth().faults() > 200, "{}", web.truth().faults());
    }
}
