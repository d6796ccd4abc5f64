//! Fetches a host's robots.txt according to RFC 9309. No page is fetched before the rules are in the log.

use super::{
    archive,
    error::RobotsError,
    exchange::{ActiveVisit, location},
    recorder::Recorded,
};
use crate::{
    command::{Found, Kind, Note, Report, RobotsCopy, Trail},
    millis,
    rules::host_of,
};
use bytes::Bytes;
use holdfast_http::{BodyPolicy, Request};
use holdfast_planted::planted;
use holdfast_web::{
    Robots,
    robots::{PARSE_LIMIT_BYTES, StatusRule},
};
use std::time::Duration;
use url::Url;

/// The cache lifetime of a copy and the retry interval after a failed fetch, in milliseconds.
const VALID: (i64, i64) = (86_400_000, 60_000);
const ATTEMPTS: u32 = 3;
const REDIRECTS: u32 = 5;

/// Returns the rules of an origin, or the error that prevented fetching them. `None` means that the visit must end.
pub(super) async fn rules(
    visit: &ActiveVisit<'_>,
    origin: &Url,
    known: Option<RobotsCopy>,
) -> Option<Result<Robots, RobotsError>> {
    let session = visit.session;
    let parse = |file: &Result<Bytes, RobotsError>| parse(visit, file);
    if let Some(copy) = known.as_ref().filter(|copy| copy.until > session.clock()) {
        return Some(parse(&copy.file.clone().map_err(RobotsError::Stored)));
    }
    let earlier = known.and_then(|copy| copy.file.ok());
    let before = parse(&Ok(earlier.clone().unwrap_or_default())).ok()?;
    let mut recorded = Recorded::default();
    let fetched = fetch(
        visit,
        origin,
        visit.pause(origin, &before),
        &mut recorded.warc,
    )
    .await?;
    let until = session.clock() + if fetched.is_ok() { VALID.0 } else { VALID.1 };
    let file = fetched.or_else(|reason| earlier.ok_or(reason));
    let robots = parse(&file);
    if let Ok(robots) = &robots {
        recorded.reports = reports(visit, origin, robots);
    }
    recorded.reports.push(Report::Robots {
        queue: visit.queue,
        copy: RobotsCopy {
            until,
            file: file.map_err(|error| error.to_string()),
        },
    });
    visit.record_now(recorded).await.then_some(robots)
}

/// Like [`rules`], for a URL on an origin other than that of the visit. The copy is only kept in memory.
pub(super) async fn rules_of_other(
    visit: &ActiveVisit<'_>,
    url: &Url,
) -> Option<Result<Robots, RobotsError>> {
    let cache = &visit.job.memory.robots;
    let host = &visit.session.worker.host;
    let origin = url.origin().ascii_serialization();
    if let Some(file) = cache.get(&origin, host.now()) {
        return Some(parse(visit, &file));
    }
    let file = fetch(
        visit,
        url,
        visit.pause(url, &Robots::allow_all()),
        &mut Vec::new(),
    )
    .await?;
    cache.insert(
        origin,
        file.as_ref().map_or(0, Bytes::len),
        file.clone(),
        host.now(),
    );
    Some(parse(visit, &file))
}

fn parse(
    visit: &ActiveVisit<'_>,
    file: &Result<Bytes, RobotsError>,
) -> Result<Robots, RobotsError> {
    match file {
        Ok(file) => Ok(Robots::parse(file, &visit.session.worker.settings.product)),
        Err(_) if visit.job.rules.options.ignore_robots => Ok(Robots::allow_all()),
        Err(reason) => Err(reason.clone()),
    }
}

/// Returns reports for the host's crawl delay and its sitemaps.
fn reports(visit: &ActiveVisit<'_>, origin: &Url, robots: &Robots) -> Vec<Report> {
    let rules = &visit.job.rules;
    let host = host_of(origin.as_str()).to_owned();
    let mut reports = Vec::new();
    if rules.pause(origin, robots).1 {
        let example = format!("{host} ({} s)", robots.crawl_delay().unwrap_or_default());
        reports.push(Report::Noted {
            note: Note::DelayCut,
            count: 1,
            example,
        });
    }
    reports.push(Report::SlowDown {
        host,
        pause: visit.pause(origin, robots).as_millis() as i64,
    });
    if !rules.options.no_sitemaps && rules.options.max_depth.is_none() && rules.has_site(origin) {
        let named = robots
            .sitemaps()
            .iter()
            .map(|url| (url.as_str(), Kind::List));
        let usual = robots
            .sitemaps()
            .is_empty()
            .then_some(("/sitemap.xml", Kind::Guess));
        let link = |(url, kind)| {
            let url = origin
                .join(url)
                .ok()
                .filter(|url| url.scheme().starts_with("http"))?;
            rules.link(&url, kind, 0).ok()
        };
        let links = named.chain(usual).filter_map(link).collect();
        reports.push(Report::Found(Found {
            depth: 0,
            cash: 0,
            trail: Trail::default(),
            links,
        }));
    }
    reports
}

async fn fetch(
    visit: &ActiveVisit<'_>,
    origin: &Url,
    pause: Duration,
    warc: &mut Vec<u8>,
) -> Option<Result<Bytes, RobotsError>> {
    let worker = &visit.session.worker;
    let mut request = Request::get(origin.join("/robots.txt").ok()?);
    let mut attempts = 1;
    let mut redirects = 0;
    loop {
        let choose = |_: &_| BodyPolicy::Prefix {
            max: PARSE_LIMIT_BYTES as u64 + 1,
        };
        let mut exchange = visit.exchange(&request, pause, &choose).await?;
        let is_backing_off = visit.back_off(&mut exchange);
        let reason = match &exchange.result {
            Err(error) if !is_backing_off => return Some(Err(RobotsError::Fetch(error.clone()))),
            Err(error) => RobotsError::Fetch(error.clone()),
            Ok(response) => {
                if visit.job.rules.options.archive {
                    warc.extend(archive::records(
                        worker,
                        &request,
                        response,
                        None,
                        millis(worker.host.unix_time()),
                    ));
                }
                let status = response.head.status;
                let location = location(&response.head);
                let target = request
                    .url
                    .join(&location)
                    .ok()
                    .filter(|_| !location.is_empty());
                match (StatusRule::of(Some(status.as_u16())), target) {
                    (StatusRule::Parse, _) => {
                        // Apply the crawl delay now, since the next request to the host may come from another job.
                        let robots = Robots::parse(&response.body, &worker.settings.product);
                        exchange.turn.pause = visit.pause(origin, &robots);
                        return Some(Ok(response.body.clone()));
                    }
                    (StatusRule::Follow, Some(target))
                        if redirects < REDIRECTS && target.scheme().starts_with("http") =>
                    {
                        (request, redirects) = (Request::get(target), redirects + 1);
                        continue;
                    }
                    (StatusRule::DisallowAll, _) if !planted!("crawl-robots-error-allows") => {
                        RobotsError::Status(status)
                    }
                    _ => return Some(Ok(Bytes::new())),
                }
            }
        };
        exchange.turn.pause = exchange.turn.pause.max(Duration::from_millis(500));
        if attempts == ATTEMPTS {
            return Some(Err(reason));
        }
        attempts += 1;
    }
}
