//! What changed between two runs: the counts are those that both runs' results tell, and what is newly broken is the
//! same for the counts and for the list.

use crate::tables::world::{Resource, Web, World, run};
use holdfast_links_state::{
    command::{Command, NewJob},
    compare::{Comparison, ComparisonCounts, NotCompared},
    job::{JobId, JobOptions, LinkResult, Status},
    query::{self, Filter},
    verdict::Verdict,
};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::collections::{BTreeMap, BTreeSet};

const START: &str = "http://site.test/";

fn begin(world: &mut World<'_>) -> JobId {
    let options = JobOptions {
        sitemaps: false,
        ..JobOptions::default()
    };
    let new = NewJob {
        start_urls: vec![START.into()],
        options,
        ..NewJob::default()
    };
    world.job_of(&Command::Create(new)).id
}

/// A whole run.
fn check(world: &mut World<'_>, web: &Web) -> JobId {
    let id = begin(world);
    world.perform_all(web, |_| 0);
    assert!(world.job(id).status.has_ended());
    id
}

fn page(links: &[&str]) -> Resource {
    Resource::Page(links.iter().map(|link| (*link).to_owned()).collect())
}

fn web(resources: &[(&str, Resource)]) -> Web {
    let resources = resources.iter();
    resources
        .map(|(url, a)| ((*url).to_owned(), a.clone()))
        .collect()
}

fn compared(world: &mut World<'_>, id: JobId) -> Option<Comparison> {
    world.read(|reader| query::comparison(reader, id))
}

/// Newly broken, still broken, fixed, unclear.
fn counts(world: &mut World<'_>, id: JobId) -> [u64; 4] {
    match compared(world, id) {
        Some(Comparison::Counted(counts)) => {
            let ComparisonCounts {
                newly_broken,
                still_broken,
                fixed,
                unclear,
            } = counts;
            [newly_broken, still_broken, fixed, unclear]
        }
        other => panic!("{other:?}"),
    }
}

fn newly_broken(world: &mut World<'_>, id: JobId) -> Vec<String> {
    let newly = world.filtered(id, Filter::NewlyBroken).into_iter();
    newly.map(|result| result.target).collect()
}

#[test]
fn comparison_counts_newly_broken_still_broken_fixed_and_unclear_links() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let still = "http://away.test/still";
        let fixed = "http://away.test/fixed";
        let blocked = "http://away.test/blocked";
        let gone = "http://away.test/gone";
        let new = "http://away.test/new";
        let before = web(&[
            (
                START,
                page(&[still, still, fixed, blocked, gone, new, "//", "/x"]),
            ),
            (new, Resource::Status(200)),
        ]);
        let first = check(&mut world, &before);
        assert_eq!(compared(&mut world, first), None, "there is none before it");
        assert_eq!(
            newly_broken(&mut world, first).len(),
            7,
            "twins are listed twice"
        );
        let after = web(&[
            (START, page(&[new, "//", "/y", still, blocked, fixed])),
            (fixed, Resource::Status(200)),
            (blocked, Resource::Status(403)),
        ]);
        let second = check(&mut world, &after);
        // What is no URL is the same by its text: one stands there still, one is new, one is gone.
        assert_eq!(counts(&mut world, second), [2, 2, 3, 1]);
        assert_eq!(newly_broken(&mut world, second), [new, "/y"]);
        // The site as it was: what was mended is broken again.
        let third = check(&mut world, &before);
        assert_eq!(counts(&mut world, third), [4, 2, 2, 0]);
        // The run before is compared with, not the one before that.
        world
            .command(&Command::Delete {
                id: second,
                version: None,
            })
            .expect("it has ended");
        assert_eq!(compared(&mut world, third), None);
        assert_eq!(newly_broken(&mut world, third).len(), 7);
    });
}

#[test]
fn links_are_matched_across_runs_by_page_target_and_fragment() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let a = "http://site.test/a";
        let b = "http://site.test/b";
        let before = web(&[
            (START, page(&[a, b])),
            (a, page(&["http://away.test/x", "http://away.test/%7Ey"])),
            (b, page(&[])),
        ]);
        check(&mut world, &before);
        let after = web(&[
            (START, page(&[a, b])),
            (a, page(&["http://away.test/x#1", "http://away.test/~y"])),
            (b, page(&["http://away.test/x"])),
        ]);
        let id = check(&mut world, &after);
        // The same target from another page, or by another place in it, is another link; written otherwise it is not.
        assert_eq!(counts(&mut world, id), [2, 1, 1, 0]);
        let targets = newly_broken(&mut world, id);
        assert_eq!(targets, ["http://away.test/x#1", "http://away.test/x"]);
    });
}

#[test]
fn broken_links_on_temporarily_unreadable_pages_count_as_unclear() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let name = |i: usize| format!("http://site.test/{i}");
        let lost = || page(&["http://away.test/x"]);
        let names: Vec<String> = (0..6).map(name).collect();
        let mut before = web(&[(START, Resource::Page(names.clone()))]);
        before.extend(names.iter().map(|name| (name.clone(), lost())));
        check(&mut world, &before);
        // The last is not even linked any more.
        let mut after = web(&[(START, Resource::Page(names[..5].to_vec()))]);
        for (name, status) in names.iter().zip([404, 410, 500, 429]) {
            after.insert(name.clone(), Resource::Status(status));
        }
        after.insert(names[4].clone(), lost());
        let id = check(&mut world, &after);
        // Newly broken are the links to the pages with 404, 410 and 500.
        assert_eq!(counts(&mut world, id), [3, 1, 3, 2]);
    });
}

#[test]
fn broken_links_not_reached_by_a_stopped_run_count_as_unclear() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let a = "http://site.test/a";
        let x = "http://away.test/x";
        let site = web(&[(START, page(&[a, x])), (a, page(&["http://away.test/y"]))]);
        check(&mut world, &site);
        let id = begin(&mut world);
        let row = &world.outbox()[0];
        world.perform(&site, row);
        assert_eq!(compared(&mut world, id), None, "it has not ended");
        world.job_of(&Command::Cancel { id, version: None });
        assert_eq!(counts(&mut world, id), [0, 0, 0, 2]);
        world.job_of(&Command::Resume { id, version: None });
        world.perform_all(&site, |_| 0);
        assert_eq!(counts(&mut world, id), [0, 2, 0, 0]);
        // A run that could not begin knows nothing either, but that its start page is broken.
        let id = check(&mut world, &web(&[(START, Resource::Status(500))]));
        assert_eq!(world.job(id).status, Status::Failed);
        assert_eq!(counts(&mut world, id), [1, 0, 0, 2]);
    });
}

fn is_broken(result: &LinkResult) -> bool {
    result.verdict.is_some_and(Verdict::is_broken)
}

type Key = (Option<String>, String);

fn key(result: &LinkResult) -> Key {
    (result.source.clone(), result.target.clone())
}

fn broken(results: &[LinkResult]) -> BTreeSet<Key> {
    results.iter().filter(|r| is_broken(r)).map(key).collect()
}

/// What the results of both runs say, `web` being that of the later one.
fn expected_counts(before: &[LinkResult], after: &[LinkResult], web: &Web) -> [u64; 4] {
    let was = broken(before);
    let is = broken(after);
    let mut works: BTreeMap<Key, bool> = BTreeMap::new();
    for result in after {
        let is_ok = matches!(result.verdict, Some(Verdict::Alive | Verdict::Moved));
        *works.entry(key(result)).or_insert(true) &= is_ok;
    }
    let is_linked = |url: &str| after.iter().any(|result| result.target == url);
    let mut counts = [is.difference(&was).count() as u64, 0, 0, 0];
    for key in &was {
        let page = key.0.as_deref().expect("start pages can be read");
        let change = match (is.contains(key), works.get(key)) {
            (true, _) => 1,
            (false, Some(true)) => 2,
            (false, Some(false)) => 3,
            (false, None) => match web.get(page) {
                Some(Resource::Status(status)) if *status != 404 && is_linked(page) => 3,
                _ => 2,
            },
        };
        counts[change] += 1;
    }
    counts
}

fn below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    rng.next_u64() % bound
}

/// The web some time later: half of it is as it was.
fn later(rng: &mut ChaCha8Rng, web: &Web) -> Web {
    let mut later = random_web(rng);
    for (url, resource) in web {
        if below(rng, 2) == 0 {
            later.insert(url.clone(), resource.clone());
        }
    }
    later
}

/// Some pages of one site that link to each other, to places elsewhere, and to what is no URL.
fn random_web(rng: &mut ChaCha8Rng) -> Web {
    let mut web = Web::new();
    let links = |rng: &mut ChaCha8Rng| {
        let count = below(rng, 8);
        let random_link = |rng: &mut ChaCha8Rng| match below(rng, 8) {
            0 => format!("nothing {}", below(rng, 2)),
            1..=3 => format!("http://site.test/{}", below(rng, 6)),
            4 => format!("http://away.test/{}#there", below(rng, 4)),
            _ => format!("http://away.test/{}", below(rng, 4)),
        };
        Resource::Page((0..count).map(|_| random_link(rng)).collect())
    };
    for i in 0..6 {
        let resource = match below(rng, 8) {
            0 => Resource::Status(404),
            1 => Resource::Status(500),
            2 => Resource::Status(403),
            _ => links(rng),
        };
        web.insert(format!("http://site.test/{i}"), resource);
    }
    for i in 0..4 {
        let status = [200, 404, 429, 500][below(rng, 4) as usize];
        web.insert(format!("http://away.test/{i}"), Resource::Status(status));
    }
    web.insert(START.into(), links(rng));
    web
}

#[test]
fn comparison_counts_match_the_results_of_both_runs() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let mut rng = ChaCha8Rng::seed_from_u64(11);
        let mut web = random_web(&mut rng);
        let first = check(&mut world, &web);
        let mut before = world.results(first);
        let mut seen = [0; 4];
        for _ in 0..200 {
            web = later(&mut rng, &web);
            let id = check(&mut world, &web);
            let after = world.results(id);
            let expected = expected_counts(&before, &after, &web);
            assert_eq!(counts(&mut world, id), expected, "{web:#?}");
            let newly = world.filtered(id, Filter::NewlyBroken);
            let was = broken(&before);
            let is = broken(&after);
            let newly: BTreeSet<Key> = newly.iter().map(key).collect();
            assert_eq!(newly, is.difference(&was).cloned().collect());
            seen = std::array::from_fn(|i| seen[i] + expected[i]);
            before = after;
        }
        assert!(seen.iter().all(|count| *count > 30), "{seen:?}");
    });
}

/// Runs that are larger than what is compared: nothing is counted, and the reader says so.
#[test]
fn too_many_broken_links_are_not_compared() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let links_per_page = 10_000;
        let lost: Vec<String> = (0..links_per_page)
            .map(|i| format!("nothing {i}"))
            .collect();
        let count = query::MAX_COMPARED / links_per_page;
        let mut pages: Vec<String> = (0..count)
            .map(|i| format!("http://site.test/{i}"))
            .collect();
        let mut large = Web::new();
        for page in &pages {
            large.insert(page.clone(), Resource::Page(lost.clone()));
        }
        pages.push("one more".into());
        large.insert(START.into(), Resource::Page(pages));
        check(&mut world, &large);
        let id = check(&mut world, &web(&[(START, page(&["nothing"]))]));
        let not_compared = NotCompared::TooManyBroken;
        let expected = Some(Comparison::NotCompared { not_compared });
        assert_eq!(compared(&mut world, id), expected);
        let id = check(&mut world, &web(&[(START, page(&["nothing"]))]));
        assert_eq!(counts(&mut world, id), [0, 1, 0, 0]);
        // As many as are compared.
        let all = large.get_mut(START).expect("it is there");
        let Resource::Page(links) = all else {
            panic!("a page")
        };
        links.pop();
        check(&mut world, &large);
        let id = check(&mut world, &large);
        assert_eq!(counts(&mut world, id), [0, query::MAX_COMPARED, 0, 0]);
    });
}
