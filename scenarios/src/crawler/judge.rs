//! Checks the properties against the hosts' request logs and the jobs' records.

use super::{
    people::{REVISIT, Seen},
    web::{Asked, CALM_PAGES, DELAY, RETRY_AFTER, Robots, SHARED, Web, url},
};
use holdfast_crawl::{CrawledPage, Outcome};
use holdfast_sim::full::World;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A violated property and a description of the violation.
pub(super) type Broken = (&'static str, String);

/// The tolerance for clock drift and for the late arrival of an abandoned request.
const EARLY: Duration = Duration::from_millis(25);
/// The time allowed after the last fault for leadership to stabilize and leases to expire.
const SETTLING: Duration = Duration::from_secs(15);
/// The maximum delay of a revisit due to its host's rate limit, including a `Retry-After`.
const LATE: Duration = Duration::from_secs(16);
/// The maximum number of calendar months a job may read: those near the start, plus 100.
const MONTHS: usize = 111;

/// Returns the time after which faults have no more effect.
pub(super) fn calm(world: &World) -> Duration {
    world.horizon() + SETTLING
}

/// Checks that no request was sent too soon or for a disallowed URL.
pub(super) fn requests(world: &World, web: &Web) -> Result<(), Broken> {
    let (mut last, all): (BTreeMap<usize, &Asked>, _) = (BTreeMap::new(), web.requests().clone());
    for asked in &all {
        let (site, name) = (&web.sites[asked.site], url(asked.site, &asked.path));
        let is_robots = asked.path == "/robots.txt";
        if !is_robots && (site.robots == Robots::Broken || asked.path.starts_with("/private")) {
            return Err((
                "robots-obeyed",
                format!("{name} was requested although disallowed"),
            ));
        }
        let Some(before) = last.insert(asked.site, asked) else {
            match is_robots {
                true => continue,
                false => {
                    return Err((
                        "robots-obeyed",
                        format!("{name} was requested before robots.txt"),
                    ));
                }
            }
        };
        // A crash may lose a delay that was just learned from a response.
        let owed = match before.status {
            429 if before.at > calm(world) => RETRY_AFTER,
            _ if is_robots && before.path == "/robots.txt" => DELAY,
            _ => site.delay(),
        };
        if asked.at - before.at + EARLY < owed {
            let (gap, from) = (asked.at - before.at, [before.from, asked.from]);
            return Err((
                "polite-gap",
                format!(
                    "{name} was requested at {:?}, {gap:?} after {}, but the required delay is {owed:?}; clients: {from:?}",
                    asked.at, before.path
                ),
            ));
        }
        if before.from != asked.from {
            world.mark("another-node-took-over");
        }
    }
    Ok(())
}

pub(super) fn judge(world: &World, web: &Web, seen: &Seen) -> Result<(), Broken> {
    requests(world, web)?;
    let mut times: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for asked in web.requests().clone() {
        times
            .entry(url(asked.site, &asked.path))
            .or_default()
            .push(asked.at);
        if asked.status == 304 {
            world.mark("revisit-not-modified");
        }
    }
    let months = times
        .keys()
        .filter(|url| url.contains("/calendar/"))
        .count();
    if months > MONTHS {
        return Err((
            "bounded",
            format!("{months} months of the calendar were crawled"),
        ));
    }
    recorded(world, &seen.whole, web.reachable(), &times)?;
    let calm_pages = (0..SHARED)
        .flat_map(|site| (0..CALM_PAGES).map(move |page| url(site, &format!("/calm/{page}"))));
    recorded(world, &seen.calm, calm_pages.collect(), &times)?;
    for site in 0..SHARED {
        for (path, longest) in [("/news/busy", 2 * REVISIT), ("/news/steady", 32 * REVISIT)] {
            let (name, mut last) = (url(site, path), calm(world));
            let visits = times
                .get(&name)
                .into_iter()
                .flatten()
                .filter(|at| **at > calm(world));
            for at in visits.copied().chain([world.now()]) {
                if at - std::mem::replace(&mut last, at) > longest + LATE {
                    return Err((
                        "revisit-in-time",
                        format!(
                            "{name} was not visited for over {:?} before {at:?}",
                            longest + LATE
                        ),
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Checks that a job read exactly the pages in `wanted`, and refetched only those not yet recorded when a fault
/// occurred.
fn recorded(
    world: &World,
    pages: &[(Duration, CrawledPage)],
    mut wanted: BTreeSet<String>,
    times: &BTreeMap<String, Vec<Duration>>,
) -> Result<(), Broken> {
    for (seen, page) in pages {
        let is_page = page.outcome == Outcome::Read && !page.url.contains("/calendar/");
        if is_page && !wanted.remove(&page.url) {
            return Err((
                "recorded-once",
                format!("{} is recorded twice, or does not exist", page.url),
            ));
        }
        if let Some([.., before, last]) = times.get(&page.url).map(Vec::as_slice) {
            world.mark("request-repeated");
            if last > seen || *before > calm(world) {
                let message = format!(
                    "{} was fetched at {before:?} and again at {last:?}; it was observed as recorded at {seen:?}",
                    page.url
                );
                return Err(("fetched-once", message));
            }
        }
    }
    match wanted.first() {
        Some(first) => Err((
            "coverage",
            format!("{} pages were not crawled, such as {first}", wanted.len()),
        )),
        None => Ok(()),
    }
}
