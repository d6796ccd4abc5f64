//! The simulated web. Its hosts form a tree, as do the pages of each host, so losing a link makes its page unreachable.

use super::WEB;
use holdfast_host::{BoxFuture, Host};
use holdfast_node::http::{Handler, HttpLimits, ReplyBody, Server};
use holdfast_sim::{
    draw::{Domain, Draws, name_hash},
    full::World,
};
use http::{Request, Response};
use hyper::body::Incoming;
use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The request delay of all jobs, and the maximum crawl delay that they honor.
pub(super) const DELAY: Duration = Duration::from_millis(200);
pub(super) const MAX_DELAY: Duration = Duration::from_secs(2);
/// The `Retry-After` delay that a host sends with status 429.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(4);
/// The number of leading hosts that also serve the pages of the other two jobs.
pub(super) const SHARED: usize = 3;
/// The number of pages under `/calm/` on each shared host.
pub(super) const CALM_PAGES: usize = 8;
/// The number of hosts that each host links to.
const CHILDREN: usize = 4;
/// The host with an endless calendar.
const CALENDAR: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Robots {
    Missing,
    /// Disallows `/private`, and sets this crawl delay in seconds.
    File(u64),
    /// Returns status 500, which disallows everything.
    Broken,
}

pub(super) struct Site {
    pub robots: Robots,
    pages: usize,
}

/// An entry in a host's request log.
#[derive(Clone)]
pub(super) struct Asked {
    pub at: Duration,
    pub from: IpAddr,
    pub site: usize,
    pub path: String,
    pub status: u16,
}

pub(super) struct Web {
    world: World,
    pub sites: Vec<Site>,
    requests: Mutex<Vec<Asked>>,
}

pub(super) fn url(site: usize, path: &str) -> String {
    match site {
        0 => format!("http://web.test{path}"),
        _ => format!("http://h{site}.web.test{path}"),
    }
}

impl Site {
    /// Returns the minimum interval between requests once robots.txt is known.
    pub fn delay(&self) -> Duration {
        match self.robots {
            Robots::File(seconds) => Duration::from_secs(seconds).clamp(DELAY, MAX_DELAY),
            _ => DELAY,
        }
    }
}

impl Web {
    pub fn draw(world: &World) -> Web {
        let mut draws = Draws::new(world.plan().seed, Domain::Workload, WEB);
        let count = if draws.chance(0.1) {
            1000
        } else {
            draws.range(20, 60) as usize
        };
        if count == 1000 {
            world.mark("a-thousand-hosts");
        }
        let site = |number| Site {
            robots: match number {
                0 | CALENDAR => Robots::File(0),
                _ if number < SHARED => Robots::File(1),
                _ => draws
                    .pick(&[None, Some(0), Some(0), Some(1), Some(2), Some(9000)])
                    .map_or(Robots::Missing, Robots::File),
            },
            pages: draws.range(1, if count == 1000 { 3 } else { 8 }) as usize,
        };
        let mut sites: Vec<Site> = (0..count).map(site).collect();
        sites[count - 1].robots = Robots::Broken;
        Web {
            world: world.clone(),
            sites,
            requests: Mutex::default(),
        }
    }

    pub fn requests(&self) -> MutexGuard<'_, Vec<Asked>> {
        self.requests.lock().expect("no panic under this lock")
    }

    /// Returns the pages that the whole-web job must read, excluding the calendar.
    pub fn reachable(&self) -> BTreeSet<String> {
        let open = self
            .sites
            .iter()
            .enumerate()
            .filter(|(_, site)| site.robots != Robots::Broken);
        let pages = open
            .flat_map(|(number, site)| (0..site.pages).map(move |page| url(number, &path(page))));
        pages.collect()
    }

    /// Starts the machine that serves all hosts.
    pub fn serve(self: &Arc<Self>) {
        let (web, number) = (self.clone(), self.world.next_number());
        for site in 0..self.sites.len() {
            self.world.add_name(
                url(site, "").trim_start_matches("http://"),
                vec![World::ip(number)],
            );
        }
        self.world
            .add_name("elsewhere.test", vec![World::ip(number)]);
        self.world.links(|links| links.steady(number, 5_000_000));
        drop(self.world.client("web", move |host| async move {
            let listener = host
                .network
                .listen(SocketAddr::new(World::ip(number), 80))
                .await
                .expect("the port is free");
            let minute = Duration::from_secs(60);
            let limits = HttpLimits {
                max_connections: 10_000,
                max_head_bytes: 16 << 10,
                head_timeout: minute,
                write_timeout: minute,
            };
            let _server = Server::start(
                &host,
                listener,
                None,
                limits,
                Arc::default(),
                Arc::new(Serving(web, host.clone())),
            );
            std::future::pending::<()>().await;
        }));
    }

    /// Returns the links of a page, or `None` if it does not exist.
    fn links(&self, number: usize, path: &str) -> Option<Vec<String>> {
        let site = &self.sites[number];
        let below = |page: usize, pages: usize| {
            (2 * page + 1..2 * page + 3).filter(move |child| *child < pages)
        };
        Some(match path.split('/').collect::<Vec<_>>()[1..] {
            ["news", ""] => vec!["steady".into(), "busy".into()],
            ["news", _] => Vec::new(),
            ["calm", page] => below(page.parse().ok()?, CALM_PAGES)
                .map(|child| child.to_string())
                .collect(),
            ["calendar", month] => {
                let (year, month) = month.split_once('-')?;
                let next = year.parse::<u32>().ok()? * 12 + month.parse::<u32>().ok()?;
                vec![format!("{}-{:02}", next / 12, next % 12 + 1)]
            }
            [name] => {
                let page = if name.is_empty() {
                    0
                } else {
                    name.strip_prefix('p')?.parse().ok()?
                };
                let mut links: Vec<String> = below(page, site.pages).map(self::path).collect();
                links.extend([
                    "/?utm_source=self#top".into(),
                    "http://elsewhere.test/".into(),
                ]);
                links.extend(matches!(site.robots, Robots::File(_)).then(|| "/private".into()));
                if page + 1 == site.pages {
                    let children =
                        CHILDREN * number + 1..(CHILDREN * (number + 1) + 1).min(self.sites.len());
                    links.extend(children.map(|child| url(child, "/moved")));
                    links.extend((number == CALENDAR).then(|| "/calendar/2026-01".into()));
                }
                links
            }
            _ => return None,
        })
    }

    /// Returns a status, a header and a body.
    fn answer(
        &self,
        number: usize,
        request: &Request<Incoming>,
    ) -> (u16, (&'static str, String), String) {
        let (path, now) = (request.uri().path(), self.world.now());
        let plain =
            |status, body: String| (status, ("content-type", "text/plain".to_owned()), body);
        let is_busy = || {
            self.requests()
                .iter()
                .filter(|asked| asked.site == number && asked.path == path)
                .count()
                % 6
                == 5
        };
        match (path, self.sites[number].robots) {
            ("/robots.txt", Robots::File(delay)) => plain(
                200,
                format!("User-agent: *\nDisallow: /private\nCrawl-delay: {delay}\n"),
            ),
            ("/robots.txt", Robots::Broken) => plain(500, String::new()),
            ("/moved", _) => (301, ("location", "/".to_owned()), String::new()),
            ("/news/busy", _) if is_busy() => (
                429,
                ("retry-after", RETRY_AFTER.as_secs().to_string()),
                String::new(),
            ),
            ("/news/steady", _) if request.headers().contains_key("if-none-match") => {
                plain(304, String::new())
            }
            _ => {
                let Some(links) = self.links(number, path) else {
                    return plain(404, String::new());
                };
                let edition = if path == "/news/busy" {
                    now.as_millis()
                } else {
                    0
                };
                let seed = name_hash(&format!("{number}{path}{edition}"));
                let word = |at: u64| {
                    (0..4).map(move |letter| {
                        char::from(
                            b'a' + ((seed.rotate_left((at * 5 + letter) as u32 * 3)) % 26) as u8,
                        )
                    })
                };
                let words: String = (0..12).flat_map(|at| word(at).chain([' '])).collect();
                let links: String = links
                    .iter()
                    .map(|link| format!("<a href=\"{link}\"></a>"))
                    .collect();
                (
                    200,
                    ("etag", format!("\"{seed}\"")),
                    format!("<!doctype html><p>{words}</p>{links}"),
                )
            }
        }
    }
}

fn path(page: usize) -> String {
    if page == 0 {
        "/".to_owned()
    } else {
        format!("/p{page}")
    }
}

struct Serving(Arc<Web>, Host);

impl Handler for Serving {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let (web, name) = (
                &self.0,
                request
                    .headers()
                    .get("host")
                    .and_then(|name| name.to_str().ok())
                    .unwrap_or_default(),
            );
            let Some(prefix) = name.strip_suffix("web.test") else {
                web.world.fail(
                    "scope",
                    format!(
                        "{name} received an out-of-scope request for {}",
                        request.uri()
                    ),
                    None,
                );
                return Response::new(ReplyBody::Full(None));
            };
            let site = prefix.trim_matches(['h', '.']).parse().unwrap_or(0);
            let (status, (header, value), body) = web.answer(site, &request);
            let (at, path) = (web.world.now(), request.uri().to_string());
            web.requests().push(Asked {
                at,
                from: remote.ip(),
                site,
                path: path.clone(),
                status,
            });
            // Slow responses are still in flight when their job is paused.
            let takes = if path.starts_with("/calm/") {
                150
            } else {
                name_hash(&path) % 20
            };
            self.1.sleep(Duration::from_millis(takes)).await;
            let response = Response::builder().status(status).header(header, value);
            response
                .body(ReplyBody::full(body))
                .expect("its header is plain")
        })
    }
}
