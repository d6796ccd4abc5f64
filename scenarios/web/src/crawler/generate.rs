//! Generates a job and the site that it crawls.
//!
//! The links that lead to new pages form a tree, so losing one makes pages unreachable.

use super::{
    options::{IGNORED_PARAMETER, Options, Scope},
    robots::Robots,
    site::{
        Directive, Element, Link, Outage, Page, Resource, SHARED_HOST, Site, SitemapFormat,
        Validator, split,
    },
};
use holdfast_sim::draw::SeededRng;
use std::{collections::BTreeMap, time::Duration};

/// The number of months of an endless calendar that a job may read: those near the start, plus 100.
const MONTHS: u64 = 111;
const NEAR_MONTHS: u64 = 9;
const DIRECTORIES: [&str; 9] = [
    "/",
    "/",
    "/docs/",
    "/docs/",
    "/docs/api/",
    "/docs2/",
    "/private/",
    "/private/open/",
    "/~ann/",
];

struct Generator<'a> {
    rng: &'a mut SeededRng,
    site: Site,
    home: String,
    /// The URLs of the HTML pages, in order of creation.
    pages: Vec<String>,
    /// The number of URLs that have been named.
    count: u64,
}

/// Generates a site of any shape.
pub(super) fn site(rng: &mut SeededRng, name: &str) -> Site {
    match rng.range(0, 200) {
        0 => many_hosts(rng, name, 1_100),
        1..12 => many_hosts(rng, name, 40),
        12..28 => calendar(name),
        _ => {
            let options = Options::draw(rng);
            mixed(rng, name, options)
        }
    }
}

fn empty(name: &str, options: Options) -> Site {
    Site {
        name: name.to_owned(),
        options,
        start_urls: Vec::new(),
        hosts: BTreeMap::new(),
        resources: BTreeMap::new(),
        latency: Duration::from_millis(5),
    }
}

/// Returns a tree of subdomains with one page each.
fn many_hosts(rng: &mut SeededRng, name: &str, count: u64) -> Site {
    let options = Options {
        scope: Some(Scope::Domain),
        no_sitemaps: true,
        ..Options::default()
    };
    let url = |number| match number {
        0 => format!("http://{name}.test/"),
        _ => format!("http://h{number}.{name}.test/"),
    };
    let mut site = empty(name, options);
    site.start_urls.push(url(0));
    for number in 0..count {
        let children = 8 * number + 1..(8 * number + 9).min(count);
        let page = Page {
            links: children.map(|child| Link::to(&url(child))).collect(),
            ..Page::default()
        };
        let robots = Robots::with_delay(Duration::from_secs(rng.range(0, 3)));
        site.hosts.insert(split(&url(number)).0.to_owned(), robots);
        site.resources.insert(url(number), Resource::Page(page));
    }
    site
}

/// Returns a calendar whose last month links to one that must not be requested.
fn calendar(name: &str) -> Site {
    let options = Options {
        delay: Some(Duration::from_millis(20)),
        ..Options::default()
    };
    let url = |month: u64| {
        format!(
            "http://{name}.test/calendar/{}-{:02}",
            2100 + month / 12,
            month % 12 + 1
        )
    };
    let mut site = empty(name, options);
    site.start_urls.push(url(0));
    site.hosts
        .insert(format!("{name}.test"), Robots::with_status(404));
    for month in 0..=MONTHS {
        let mut page = Page {
            links: vec![Link::to(&url(month + 1))],
            is_optional: month > NEAR_MONTHS,
            ..Page::default()
        };
        // The model does not see this link.
        if month + 1 == MONTHS {
            page.links[0].target = url(month);
        }
        site.resources.insert(url(month), Resource::Page(page));
    }
    site
}

/// Generates a few related hosts with every kind of resource and link.
pub(super) fn mixed(rng: &mut SeededRng, name: &str, options: Options) -> Site {
    let host = format!("{}{name}.test", rng.pick(&["", "", "www."]));
    let path = match options.scope {
        Some(Scope::Prefix) => rng.pick(&["/docs/", "/docs", "/docs/index.html"]),
        _ => "/",
    };
    let size = if options.revisits {
        rng.range(1, 6)
    } else {
        rng.range(2, 24)
    };
    let mut generator = Generator {
        site: empty(name, options),
        home: format!("http://{host}{path}"),
        pages: Vec::new(),
        count: 0,
        rng,
    };
    generator.site.latency = Duration::from_millis(*generator.rng.pick(&[1, 20, 150]));

    generator.add_starts();
    for _ in 0..size {
        generator.grow();
    }
    generator.add_extra_links();
    generator.add_hosts();
    generator.site
}

impl Generator<'_> {
    fn add_starts(&mut self) {
        let name = self.site.name.clone();
        let home = self.home.clone();
        self.add_page(&home);
        let start = match self.rng.range(0, 10) {
            0 => {
                let url = format!("http://old-{name}.test/");
                let link = Link::to(&home);
                self.site
                    .resources
                    .insert(url.clone(), Resource::Redirect { status: 301, link });
                url
            }
            1 => {
                let url = format!("http://{}/start.xml", split(&home).0);
                let format = *self.rng.pick(&[SitemapFormat::Xml, SitemapFormat::Rss]);
                self.site.resources.insert(
                    url.clone(),
                    Resource::Sitemap {
                        format,
                        urls: vec![home],
                    },
                );
                url
            }
            _ => home,
        };
        self.site.start_urls.push(start);

        if self.rng.chance(0.5) {
            let url = format!("http://{SHARED_HOST}/{name}/");
            self.add_page(&url);
            self.site.start_urls.push(url);
        }
    }

    fn add_page(&mut self, url: &str) {
        let rng = &mut *self.rng;
        let is_start = self.site.start_urls.is_empty() || url.ends_with('/');
        let mut directive = |share| {
            let all = [
                Directive::Meta,
                Directive::Header,
                Directive::OwnHeader,
                Directive::ForeignHeader,
            ];
            if rng.chance(share) {
                *rng.pick(&all)
            } else {
                Directive::Absent
            }
        };
        let mut page = Page {
            nofollow: directive(if is_start { 0.03 } else { 0.12 }),
            noindex: directive(0.15),
            validator: *rng.pick(&[
                Validator::None,
                Validator::ETag,
                Validator::ETag,
                Validator::LastModified,
            ]),
            base: rng
                .chance(0.2)
                .then(|| format!("http://{}/docs/", split(url).0)),
            is_long: !is_start && rng.chance(0.1),
            is_volatile: self.site.options.revisits && rng.chance(0.3),
            ..Page::default()
        };
        if rng.chance(0.15) {
            let status = *rng.pick(&[429, 429, 503, 503, 502, 504, 500, 408]);
            let is_overload = matches!(status, 429 | 503);
            page.outage = Outage {
                // This leaves an attempt for a network error.
                requests: if is_overload && !is_start {
                    rng.range(1, 3) as usize
                } else {
                    1
                },
                status,
                retry_after: (is_overload && rng.chance(0.7))
                    .then(|| Duration::from_secs(rng.range(2, 6))),
            };
        }
        self.pages.push(url.to_owned());
        self.site
            .resources
            .insert(url.to_owned(), Resource::Page(page));
    }

    /// Names a new URL, usually on the host of `parent`.
    fn new_url(&mut self, parent: &str, suffix: &str) -> String {
        self.count += 1;
        let name = &self.site.name;
        let host = match split(parent).0 {
            SHARED_HOST => return format!("http://{SHARED_HOST}/{name}/p{}{suffix}", self.count),
            host if self.rng.chance(0.75) => host.to_owned(),
            _ => format!("{}{name}.test", self.rng.pick(&["", "www.", "sub.", "not"])),
        };
        format!(
            "http://{host}{}p{}{suffix}",
            self.rng.pick(&DIRECTORIES),
            self.count
        )
    }

    /// Adds a resource that a page can link to. Returns its URL.
    fn add_resource(&mut self, parent: &str) -> String {
        let suffix = *self.rng.pick(&["", "", "", "", ".php", ".php5", "?view=1"]);
        let url = self.new_url(parent, suffix);
        let resource = match self.rng.range(0, 40) {
            0..6 => {
                let target = match self.rng.range(0, 8) {
                    0 => url.clone(),
                    1 if split(parent).0 != SHARED_HOST => self.home.clone(),
                    _ => self.add_resource(&url),
                };
                Resource::Redirect {
                    status: *self.rng.pick(&[301, 302, 303, 307, 308]),
                    link: self.link(&url, &target, Element::Anchor),
                }
            }
            6..9 => Resource::Error(*self.rng.pick(&[401, 403, 404, 410])),
            // Its retries take over a minute.
            9 if !self.site.options.revisits && self.rng.chance(0.1) => Resource::Error(503),
            9 => Resource::Error(500),
            _ => {
                self.add_page(&url);
                return url;
            }
        };
        self.site.resources.insert(url.clone(), resource);
        url
    }

    /// Links a new resource from an existing page.
    fn grow(&mut self) {
        let index = self.rng.magnitude(1, self.pages.len() as u64 + 1) - 1;
        let parent = self.pages[index as usize].clone();
        let (target, element) = match self.rng.range(0, 24) {
            0 | 1 => (self.add_image(&parent), Element::Image),
            2 => {
                let url = self.new_url(&parent, ".css");
                let image = self.add_image(&url);
                let link = self.link(&url, &image, Element::Image);
                self.site
                    .resources
                    .insert(url.clone(), Resource::Stylesheet(link));
                (url, Element::Stylesheet)
            }
            3 | 4 => (self.add_resource(&parent), Element::Nofollow),
            5 => (self.add_resource(&parent), Element::Comment),
            6 => (self.add_resource(&parent), Element::Area),
            _ => (self.add_resource(&parent), Element::Anchor),
        };
        self.add_link(&parent, &target, element);
    }

    fn add_image(&mut self, parent: &str) -> String {
        let url = self.new_url(parent, ".png");
        self.site.resources.insert(url.clone(), Resource::Image);
        url
    }

    fn add_extra_links(&mut self) {
        let mut pages = self.pages.clone();
        // Pages of the shared host may be read before a redirect of the start URL has widened the scope.
        pages.retain(|url| split(url).0 != SHARED_HOST);
        for url in &pages {
            match self.rng.range(0, 12) {
                0 => self.add_link(url, &self.home.clone(), Element::Canonical),
                1 => self.add_link(url, url, Element::Canonical),
                2 | 3 => self.add_link(url, &self.home.clone(), Element::Anchor),
                // With two paths to a page, its depth would depend on timing.
                4..7 if self.site.options.max_depth.is_none() => {
                    let target = self.rng.pick(&pages);
                    self.add_link(url, target, Element::Anchor);
                }
                _ => {}
            }
        }
    }

    fn add_link(&mut self, url: &str, target: &str, element: Element) {
        let base = self.site.page(url).and_then(|page| page.base.clone());
        let link = self.link(base.as_deref().unwrap_or(url), target, element);
        if let Some(page) = self.site.page_mut(url) {
            page.links.push(link);
        }
    }

    /// Writes a reference to `target` in one of the forms that resolve and normalize to it.
    fn link(&mut self, base: &str, target: &str, element: Element) -> Link {
        let (host, path) = split(target);
        let directory = &base[..=base.rfind('/').unwrap_or(0)];
        let relative = target.strip_prefix(directory);
        let mut href = match (self.rng.range(0, 8), relative) {
            (0..4, Some(relative)) => format!("./{relative}"),
            (0 | 4, _) if split(base).0 == host => path.to_owned(),
            (1 | 5, _) => format!("//{host}/other/..{path}"),
            (6, _) => format!("HTTP://{}:80{path}", host.to_uppercase()),
            _ => target.to_owned(),
        };

        let separator = if path.contains('?') { '&' } else { '?' };
        match self.rng.range(0, 8) {
            _ if element == Element::Canonical => {}
            0 => href += "#section",
            1 => href += &format!("{separator}utm_source=feed"),
            2 | 3 if self.site.options.ignores_parameter => {
                href += &format!("{separator}{IGNORED_PARAMETER}=menu")
            }
            _ => {}
        }
        let target = target.to_owned();
        Link {
            href,
            target,
            element,
        }
    }

    fn add_hosts(&mut self) {
        let hosts = self
            .site
            .resources
            .keys()
            .map(|url| (split(url).0.to_owned(), Robots::with_status(404)));
        self.site.hosts = hosts.collect();
        for host in Vec::from_iter(self.site.hosts.keys().cloned()) {
            if host == SHARED_HOST {
                self.site.hosts.insert(host, shared_robots());
                continue;
            }

            let options = &self.site.options;
            let longest = if options.max_delay.is_some() {
                9_000_000
            } else {
                500
            };
            let mut robots = match self.rng.range(0, 20) {
                0..4 => Robots::with_status(*self.rng.pick(&[401, 403, 404, 410])),
                4 | 5 if !options.revisits => Robots::with_status(*self.rng.pick(&[429, 500, 503])),
                _ => Robots::draw(self.rng, &[500, 1_000, longest]),
            };
            if self.rng.chance(0.4) {
                self.add_sitemap(&host, "/sitemap.xml");
            }
            if robots.status == 200 && self.rng.chance(0.3) {
                robots.sitemaps.push(self.add_sitemap(&host, "/map.xml"));
            }
            self.site.hosts.insert(host, robots);
        }
    }

    /// Adds a sitemap that lists a page to which nothing links. Returns its URL.
    fn add_sitemap(&mut self, host: &str, path: &str) -> String {
        self.count += 1;
        let orphan = format!(
            "http://{host}{}p{}",
            self.rng.pick(&DIRECTORIES),
            self.count
        );
        self.add_page(&orphan);
        let mut urls = self.pages.clone();
        urls.retain(|url| *url == orphan || (split(url).0 == host && self.rng.chance(0.3)));

        let url = format!("http://{host}{path}");
        let mut format =
            *self
                .rng
                .pick(&[SitemapFormat::Xml, SitemapFormat::Text, SitemapFormat::Gzip]);
        if format == SitemapFormat::Gzip {
            let part = format!("{url}.gz");
            self.site
                .resources
                .insert(part.clone(), Resource::Sitemap { format, urls });
            format = SitemapFormat::Index;
            urls = vec![part];
        }
        self.site
            .resources
            .insert(url.clone(), Resource::Sitemap { format, urls });
        url
    }
}

pub(super) fn shared_robots() -> Robots {
    Robots::with_delay(Duration::from_millis(500))
}

/// Changes a page that the job has recorded: it vanishes, returns, or gets a new text and perhaps a new link.
pub(super) fn change(rng: &mut SeededRng, site: &mut Site, url: &str) {
    let Some(page) = site
        .page_mut(url)
        .filter(|page| !page.is_volatile && !page.is_optional)
    else {
        return;
    };
    // A page with a new link stays, so that the link is found.
    if page.is_gone || (page.edition == 0 && rng.chance(0.4)) {
        page.is_gone = !page.is_gone;
        page.was_ever_gone = true;
        return;
    }

    page.edition += 1;
    if rng.chance(0.5) && !url.contains("/calendar/") {
        let child = format!(
            "{}-new{}",
            url.split('?').next().unwrap_or(url),
            page.edition
        );
        page.links.push(Link::to(&child));
        site.resources
            .insert(child, Resource::Page(Page::default()));
    }
}
