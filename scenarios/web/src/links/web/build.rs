//! Builds a model web from origins, ordinary pages, and test cases placed among them.

use super::{
    Certificate, Conduct, Link, LinkLocation, Model, Origin,
    expected::{Truth, Verdict, normal},
    response::{Behaviour, Reply},
    text,
};
use rand::RngExt;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use url::Url;

/// The role of an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// A site with pages that contain links.
    Site,
    /// An external site that is linked to.
    Partner,
    /// A site that responds with 200 to every request.
    Soft,
    /// Serves TLS with the given certificate.
    Tls(Certificate),
    /// Rejects connections: nothing listens on the port.
    ClosedPort,
    /// The host name does not resolve.
    Nowhere,
}

/// Whether a case has a fault to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CaseKind {
    /// Exactly one target that a checker must report.
    Fault,
    /// Nothing to report, although naive checkers report a false positive.
    Fine,
    /// Correct checkers may disagree, but must not crash or hang.
    Open,
}

/// One kind of situation that occurs on the web.
#[derive(Clone, Copy)]
pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) kind: CaseKind,
    /// Whether a client must wait for several seconds, or until its own timeout.
    pub(super) is_slow: bool,
    /// The role of an origin that the case requires.
    pub(super) needs: Option<Role>,
    pub(super) build: fn(&mut CaseContext<'_>),
}

/// An origin under construction.
pub(super) struct OriginBuilder {
    pub(super) role: Role,
    origin: Origin,
    /// The extra markup for each ordinary page.
    inserts: Vec<Vec<String>>,
    /// Pages other than the ordinary ones that a crawl reaches.
    own_pages: Vec<String>,
    /// The sitemap's `<loc>` entries.
    sitemap: Vec<String>,
}

/// A web under construction.
pub(super) struct Builder {
    pub(super) rng: ChaCha8Rng,
    pub(super) origin_builders: Vec<OriginBuilder>,
    expected: Truth,
    links: Vec<Link>,
    names: Names,
}

/// A string interner.
#[derive(Default)]
struct Names {
    numbers: BTreeMap<String, u32>,
    texts: Vec<String>,
}

impl Names {
    fn number(&mut self, text: &str) -> u32 {
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        let number = self.texts.len() as u32;
        self.numbers.insert(text.to_string(), number);
        self.texts.push(text.to_string());
        number
    }
}

/// The numbers of images, style sheets and scripts shared by an origin's ordinary pages.
const PICTURES: usize = 50;
const SHEETS: usize = 5;
const SCRIPTS: usize = 5;
/// The number of pages that are targets of fragment links.
const QUOTED: usize = 50;

impl Builder {
    pub(super) fn new(seed: u64) -> Self {
        Builder {
            rng: ChaCha8Rng::seed_from_u64(seed),
            origin_builders: Vec::new(),
            expected: Truth::default(),
            links: Vec::new(),
            names: Names::default(),
        }
    }

    /// Adds an origin of `pages` ordinary pages.
    pub(super) fn add_origin(&mut self, role: Role, authority: &str, pages: usize) -> usize {
        let certificate = match role {
            Role::Tls(certificate) => Some(certificate),
            _ => None,
        };
        let scheme = if certificate.is_some() {
            "https"
        } else {
            "http"
        };
        let base = Url::parse(&format!("{scheme}://{authority}/"));
        let base = base.expect("an authority of the model is well-formed");
        let authority = match base.port() {
            Some(port) => format!("{}:{port}", base.host_str().unwrap_or_default()),
            None => base.host_str().unwrap_or_default().to_string(),
        };
        let fallback = match role {
            Role::Soft => Behaviour::from(Reply::html(200, text::missing())),
            _ => Behaviour::from(Reply::html(404, text::missing())),
        };
        let origin = Origin {
            base: base.to_string(),
            authority,
            certificate,
            exists: role != Role::Nowhere,
            listens: !matches!(role, Role::Nowhere | Role::ClosedPort),
            pages: Vec::new(),
            conduct: Conduct::default(),
            paths: BTreeMap::new(),
            prefixes: Vec::new(),
            fallback,
        };
        self.origin_builders.push(OriginBuilder {
            role,
            origin,
            inserts: vec![Vec::new(); pages],
            own_pages: Vec::new(),
            sitemap: Vec::new(),
        });
        let origin_index = self.origin_builders.len() - 1;
        if role == Role::Soft {
            // Use a distinct front page: a site with the same page at every path could be an app that does its own
            // routing.
            let front = "<h1>Welcome</h1><p>Boats for rent, by the hour and by the day, from Easter to October.</p>";
            let front = Reply::html(200, text::small(front));
            self.serve(origin_index, "/", front.into());
        }
        origin_index
    }

    /// Picks a random origin with this role, other than `not`.
    fn some(&mut self, role: Role, not: usize) -> usize {
        let origin_builders = self.origin_builders.iter().enumerate();
        let fit = origin_builders.filter(|(i, origin)| origin.role == role && *i != not);
        let fit: Vec<usize> = fit.map(|(i, _)| i).collect();
        assert!(!fit.is_empty(), "the shape has no {role:?}");
        fit[self.rng.random_range(0..fit.len())]
    }

    /// Returns whether an origin with this role exists.
    pub(super) fn has(&self, role: Role) -> bool {
        self.origin_builders
            .iter()
            .any(|origin| origin.role == role)
    }

    /// Places a case on a random page of an origin.
    pub(super) fn set(&mut self, origin_index: usize, case: &Case, number: usize) {
        let pages = self.origin_builders[origin_index].inserts.len();
        let page = self.rng.random_range(0..pages);
        (case.build)(&mut CaseContext {
            builder: self,
            origin_index,
            page,
            case: case.name,
            number,
        });
    }

    /// Records a link and the expected verdicts for its target.
    fn note(
        &mut self,
        page: &str,
        target: &str,
        location: LinkLocation,
        case: &str,
        verdicts: &[Verdict],
    ) {
        self.expected.add(target, case, verdicts);
        if !verdicts.is_empty() {
            let source = self.names.number(page);
            let target = self.names.number(target);
            self.links.push(Link {
                source,
                target,
                location,
            });
        }
    }

    /// Generates every origin's ordinary pages, with `links` links each, and returns the model.
    pub(super) fn finish(mut self, links: usize) -> Model {
        for origin_index in 0..self.origin_builders.len() {
            self.write_pages(origin_index, links);
            self.write_sitemap(origin_index);
        }
        Model {
            origins: self
                .origin_builders
                .into_iter()
                .map(|builder| builder.origin)
                .collect(),
            expected: self.expected,
            links: self.links,
            names: self.names.texts,
        }
    }

    fn write_pages(&mut self, origin_index: usize, links: usize) {
        let pages = self.origin_builders[origin_index].inserts.len();
        if pages == 0 {
            return;
        }
        for page in 0..pages {
            let url = self.url(origin_index, &page_path(page));
            let mut head = String::new();
            let mut body = String::new();
            let rng = &mut self.rng;
            let mut hrefs = vec![
                (LinkLocation::named("link-stylesheet"), sheet(rng)),
                (LinkLocation::named("script-src"), script(rng)),
                (LinkLocation::named("img-src"), picture(rng)),
                (LinkLocation::named("img-src"), picture(rng)),
            ];
            // Link the pages as a tree, so that all are reachable.
            let children = [2 * page + 1, 2 * page + 2];
            let children = children.into_iter().filter(|child| *child < pages);
            hrefs.extend(children.map(|child| (LinkLocation::named("a-href"), page_path(child))));
            while hrefs.len() < links {
                let mut href = page_path(rng.random_range(0..pages));
                if rng.random_ratio(1, 8) {
                    // Fragment links concentrate on a few pages.
                    href = page_path(rng.random_range(0..pages.min(QUOTED)));
                    href += &format!("#s{}", rng.random_range(0..text::SECTIONS));
                }
                hrefs.push((LinkLocation::named("a-href"), href));
            }
            for (i, (location, href)) in hrefs.into_iter().enumerate() {
                let target = resolve(&url, &href);
                let case = if i < 4 { "asset" } else { "page" };
                self.note(&url, &target, location, case, &[Verdict::Alive]);
                let text = if i < 2 { &mut head } else { &mut body };
                *text += &location.markup(&href);
                text.push('\n');
            }
            for insert in &self.origin_builders[origin_index].inserts[page] {
                body += insert;
                body.push('\n');
            }
            let html = text::page(page, &head, &body, &mut self.rng);
            let reply = Reply::html(200, html);
            if page == 0 {
                self.serve(origin_index, "/", reply.clone().into());
            }
            self.serve(origin_index, &page_path(page), reply.into());
        }
        let origin = &mut self.origin_builders[origin_index];
        let all = (0..pages).map(page_path).chain(origin.own_pages.drain(..));
        let paths: Vec<String> = std::iter::once("/".to_string()).chain(all).collect();
        let urls = paths
            .iter()
            .map(|path| self.url(origin_index, path))
            .collect();
        self.origin_builders[origin_index].origin.pages = urls;
        for (count, kind, content_type, bytes) in [
            (PICTURES, "png", "image/png", text::PICTURE),
            (SHEETS, "css", "text/css", b"body { margin: 2em }\n"),
            (SCRIPTS, "js", "text/javascript", b"'use strict';\n"),
        ] {
            for i in 0..count {
                let reply = Reply::of(200, content_type, bytes);
                self.serve(origin_index, &format!("/asset/{i}.{kind}"), reply.into());
            }
        }
    }

    fn write_sitemap(&mut self, origin_index: usize) {
        let entries = std::mem::take(&mut self.origin_builders[origin_index].sitemap);
        if entries.is_empty() {
            return;
        }
        let mut xml = String::from(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <urlset xmlns=\"http://www.sitemaps.org/schemas/sitemap/0.9\">\n",
        );
        for entry in entries {
            xml += &format!("<url><loc>{}</loc></url>\n", entry.replace('&', "&amp;"));
        }
        xml += "</urlset>\n";
        let reply = Reply::of(200, "application/xml", xml);
        self.serve(origin_index, "/sitemap.xml", reply.into());
    }

    pub(super) fn serve(&mut self, origin_index: usize, target: &str, behaviour: Behaviour) {
        // A request target has no fragment and is percent-encoded.
        let sent = Url::parse(&self.url(origin_index, target))
            .expect("the model's targets are well-formed");
        let sent = match sent.query() {
            Some(query) => format!("{}?{query}", sent.path()),
            None => sent.path().to_string(),
        };
        let before = self.origin_builders[origin_index]
            .origin
            .paths
            .insert(sent, behaviour);
        assert!(before.is_none(), "{target} is served twice");
    }

    /// Sets the behaviour of all paths under a prefix.
    pub(super) fn serve_under(&mut self, origin_index: usize, prefix: &str, behaviour: Behaviour) {
        let prefixes = &mut self.origin_builders[origin_index].origin.prefixes;
        prefixes.push((prefix.to_string(), behaviour));
    }

    /// Returns an origin's politeness rules.
    pub(super) fn conduct(&mut self, origin_index: usize) -> &mut Conduct {
        &mut self.origin_builders[origin_index].origin.conduct
    }

    pub(super) fn url(&self, origin_index: usize, path: &str) -> String {
        let base = &self.origin_builders[origin_index].origin.base;
        format!("{}{}", base.trim_end_matches('/'), path)
    }

    /// Returns the origins with this role.
    pub(super) fn of_role(&self, role: Role) -> Vec<usize> {
        let origin_builders = self.origin_builders.iter().enumerate();
        let fit = origin_builders.filter(|(_, origin)| origin.role == role);
        fit.map(|(i, _)| i).collect()
    }

    /// Adds links between sites, so that checking one site also visits others.
    pub(super) fn cross_link(&mut self, links: usize) {
        let sites = self.of_role(Role::Site);
        let mut seen = BTreeSet::new();
        for _ in 0..links {
            let from = sites[self.rng.random_range(0..sites.len())];
            let to = sites[self.rng.random_range(0..sites.len())];
            let open = !self.origin_builders[to].origin.conduct.forbids_all;
            if from == to || !open || !seen.insert((from, to)) {
                continue;
            }
            let page = self
                .rng
                .random_range(0..self.origin_builders[from].inserts.len());
            let other = self
                .rng
                .random_range(0..self.origin_builders[to].inserts.len());
            let href = self.url(to, &page_path(other));
            let source = self.url(from, &page_path(page));
            let location = LinkLocation::named("a-href");
            self.note(&source, &normal(&href), location, "page", &[Verdict::Alive]);
            self.origin_builders[from].inserts[page].push(location.markup(&href));
        }
    }
}

fn picture(rng: &mut ChaCha8Rng) -> String {
    format!("/asset/{}.png", rng.random_range(0..PICTURES))
}

fn sheet(rng: &mut ChaCha8Rng) -> String {
    format!("/asset/{}.css", rng.random_range(0..SHEETS))
}

fn script(rng: &mut ChaCha8Rng) -> String {
    format!("/asset/{}.js", rng.random_range(0..SCRIPTS))
}

/// Returns the path of an ordinary page.
pub(super) fn page_path(page: usize) -> String {
    format!("/p/{page}.html")
}

/// Resolves `href` against the page `url`, in the form that [`Truth`] uses. Returns the text itself if the result is
/// not a valid URL.
pub fn resolve(url: &str, href: &str) -> String {
    let joined = Url::parse(url).and_then(|base| base.join(href));
    joined.map_or_else(|_| href.trim().to_string(), String::from)
}

/// The location of a case: one ordinary page of one site, plus the case's own paths.
pub(super) struct CaseContext<'a> {
    builder: &'a mut Builder,
    origin_index: usize,
    page: usize,
    case: &'static str,
    number: usize,
}

impl CaseContext<'_> {
    /// Returns the name of the case.
    pub(super) fn case(&self) -> &'static str {
        self.case
    }

    /// Returns the instance number among cases with this name.
    pub(super) fn number(&self) -> usize {
        self.number
    }

    /// Returns a path that is unique to this case.
    pub(super) fn path(&self, end: &str) -> String {
        format!("/c/{}-{}{end}", self.case, self.number)
    }

    /// Sets the behaviour of a path on the site.
    pub(super) fn serve(&mut self, path: &str, behaviour: impl Into<Behaviour>) {
        self.builder
            .serve(self.origin_index, path, behaviour.into());
    }

    /// Sets the behaviour of a path on another origin, and returns its URL.
    pub(super) fn serve_at(
        &mut self,
        role: Role,
        path: &str,
        behaviour: impl Into<Behaviour>,
    ) -> String {
        let origin_index = self.builder.some(role, self.origin_index);
        self.builder.serve(origin_index, path, behaviour.into());
        self.builder.url(origin_index, path)
    }

    /// Returns the URL of an unserved path on an origin with this role.
    pub(super) fn url_at(&mut self, role: Role, path: &str) -> String {
        let origin_index = self.builder.some(role, self.origin_index);
        self.builder.url(origin_index, path)
    }

    /// Returns the URL of a path on the site.
    pub(super) fn url(&self, path: &str) -> String {
        self.builder.url(self.origin_index, path)
    }

    /// Returns the path of the ordinary page that hosts the case.
    pub(super) fn host_page(&self) -> String {
        page_path(self.page)
    }

    /// Returns the path of the first ordinary page, which always exists.
    pub(super) fn some_page(&self) -> String {
        page_path(0)
    }

    /// Adds a link to the ordinary page, and records the expected verdicts for its target.
    pub(super) fn link(&mut self, location: LinkLocation, href: &str, verdicts: &[Verdict]) {
        self.insert(location.markup(href));
        let host_page = self.host_page();
        self.expect(&host_page, location, href, verdicts);
    }

    /// Adds a plain `<a>` link; see [`CaseContext::link`].
    pub(super) fn a(&mut self, href: &str, verdicts: &[Verdict]) {
        self.link(LinkLocation::named("a-href"), href, verdicts);
    }

    /// Adds markup to the ordinary page.
    pub(super) fn insert(&mut self, markup: String) {
        self.builder.origin_builders[self.origin_index].inserts[self.page].push(markup);
    }

    /// Records a link on the page at `path`, resolved against that page.
    pub(super) fn expect(
        &mut self,
        path: &str,
        location: LinkLocation,
        href: &str,
        verdicts: &[Verdict],
    ) {
        let page = self.builder.url(self.origin_index, path);
        let target = resolve(&page, href);
        let case = self.case;
        self.builder.note(&page, &target, location, case, verdicts);
    }

    /// Serves a page dedicated to this case and links to it.
    pub(super) fn own_page(&mut self, path: &str, behaviour: impl Into<Behaviour>) {
        self.serve(path, behaviour);
        self.a(path, &[Verdict::Alive]);
        self.builder.origin_builders[self.origin_index]
            .own_pages
            .push(path.to_string());
    }

    /// Serves a page with the given body and links to it.
    pub(super) fn own_html(&mut self, path: &str, body: &str) {
        self.own_page(path, Reply::html(200, text::small(body)));
    }

    /// Lists a URL in the site's sitemap.
    pub(super) fn list_in_sitemap(&mut self, path: &str, verdicts: &[Verdict]) {
        let url = self.url(path);
        self.builder.origin_builders[self.origin_index]
            .sitemap
            .push(url.clone());
        self.expect("/sitemap.xml", LinkLocation::Sitemap, &url, verdicts);
    }

    /// Returns the site's politeness rules.
    pub(super) fn conduct(&mut self) -> &mut Conduct {
        self.builder.conduct(self.origin_index)
    }

    /// Sets the behaviour of all paths under a prefix on the site.
    pub(super) fn serve_under(&mut self, prefix: &str, behaviour: impl Into<Behaviour>) {
        self.builder
            .serve_under(self.origin_index, prefix, behaviour.into());
    }
}
