//! Working links have no rows from data version 31 on. The results must be those of a row per link.

use crate::tables::world::{Resource, Web, World, run};
use holdfast_links_state::{
    command::{Command, NewJob},
    job::{JobId, LinkResult},
    query,
    verdict::Verdict,
};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

const PAGES: u32 = 4;
const START: &str = "http://site.test/0";
const UNPACKED: u32 = 30;
const PACKED: u32 = 31;

/// Pages that fill several rows, with targets of every verdict, some of which have enough links to fill several rows too.
fn site(rng: &mut ChaCha8Rng) -> Web {
    let others = [
        ("anchors", Resource::Anchors(vec!["here".into()])),
        ("blocked", Resource::Status(403)),
        ("moved", Resource::Redirect(301, START.into())),
        ("found", Resource::Redirect(302, START.into())),
    ];
    let mut web = Web::from_iter(others.map(|(path, it)| (format!("http://site.test/{path}"), it)));
    for page in 0..PAGES {
        let link = |_| match rng.next_u32() % 16 {
            0 => "http://site.test/anchors#missing".into(),
            1 => "http://site.test/blocked".into(),
            2 => "http://site.test/moved".into(),
            3 => "http://site.test/found".into(),
            4 => "http://site.test/dead".into(),
            5 => "invalid".into(),
            6..12 => "http://site.test/anchors#here".into(),
            _ => format!("http://site.test/{}", rng.next_u32() % PAGES),
        };
        let links = (0..200).map(link).collect();
        web.insert(format!("http://site.test/{page}"), Resource::Page(links));
    }
    web
}

/// Reads the results of every filter, in pages that end within rows.
fn all_results(world: &mut World<'_>, id: JobId) -> Vec<Vec<LinkResult>> {
    use query::Filter::{All, Broken, NewlyBroken};
    let verdicts = [Verdict::Alive, Verdict::Moved, Verdict::FragmentMissing];
    let filters = [All, Broken, NewlyBroken].into_iter();
    let filters = filters.chain(verdicts.map(query::Filter::Verdict));
    let read_all = |filter| {
        let mut all: Vec<LinkResult> = Vec::new();
        loop {
            let after = all.last().map_or(0, |last| last.id);
            let page = world.read(|reader| query::results(reader, id, filter, after, 97));
            match page.unwrap() {
                page if page.is_empty() => return all,
                page => all.extend(page),
            }
        }
    };
    filters.map(read_all).collect()
}

#[test]
fn results_do_not_depend_on_when_packing_begins() {
    run(|disk| {
        for seed in 0..6 {
            let [expected, actual] = [UNPACKED, PACKED].map(|version| {
                let mut world = World::new(disk, &format!("{seed}-{version}.db"));
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                let mut history = Vec::new();
                let mut step = 0;
                // The second job is compared with the first.
                for _ in 0..2 {
                    let web = site(&mut rng);
                    let new = NewJob {
                        start_urls: vec![START.into()],
                        ..NewJob::default()
                    };
                    let id = world.job_of(&Command::Create(new)).id;
                    while let rows @ [_, ..] = &world.outbox()[..] {
                        if step == seed * seed / 2 {
                            world.record_version(version);
                        }
                        step += 1;
                        world.perform(&web, &rows[rng.next_u32() as usize % rows.len()]);
                        world.check_counts(id);
                        let comparison = world.read(|reader| query::comparison(reader, id));
                        history.push((world.job(id), comparison, all_results(&mut world, id)));
                    }
                }
                let is_packed = world.count("SELECT count(*) FROM links_packed") > 0;
                assert_eq!(is_packed, version == PACKED);
                history
            });
            assert!(actual == expected, "seed {seed}");
        }
    });
}

#[test]
fn working_links_have_no_rows_and_are_deleted_with_their_job() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        world.record_version(PACKED);
        let links = (0..900).map(|number| format!("http://site.test/sitemap-{}", number % 3));
        let web = Web::from([(START.into(), Resource::Page(links.collect()))]);
        let new = NewJob {
            start_urls: vec![START.into()],
            ..NewJob::default()
        };
        let id = world.job_of(&Command::Create(new)).id;
        let start = &world.outbox()[0];
        world.perform(&web, start);
        assert_eq!(world.count("SELECT count(*) FROM links_links"), 1);
        assert_eq!(world.count("SELECT count(*) FROM links_packed"), 15);

        let version = None;
        world.job_of(&Command::Cancel { id, version });
        world.job_of(&Command::Resume { id, version });
        assert_eq!(world.outbox()[0].task.kind, holdfast_web::LinkKind::Sitemap);

        world.job_of(&Command::Cancel { id, version });
        world.command(&Command::Delete { id, version }).unwrap();
        let rows =
            "SELECT (SELECT count(*) FROM links_packed) + (SELECT count(*) FROM links_waiting)";
        assert_eq!(world.count(rows), 0);
    });
}
