//! Resuming a job, before and after the log records data version 29.

use crate::tables::world::{Resource, Web, World, run};
use holdfast_links_state::{
    command::{Command, NewJob},
    job::{JobId, Status},
};
use holdfast_web::LinkKind;

const START: &str = "http://site.test/";

fn create(world: &mut World<'_>) -> JobId {
    let new = NewJob {
        start_urls: vec![START.into()],
        ..NewJob::default()
    };
    world.job_of(&Command::Create(new)).id
}

fn site() -> Web {
    let links = vec![format!("{START}sitemap.xml.gz")];
    Web::from([(START.into(), Resource::Page(links))])
}

#[test]
fn restarting_a_failed_job_is_gated_on_the_cluster_version() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let id = create(&mut world);
        let resume = Command::Resume { id, version: None };
        world.perform_all(&Web::new(), |_| 0);
        assert_eq!(world.job_of(&resume).status, Status::Failed);
        assert!(world.outbox().is_empty());

        world.record_version(29);
        assert_eq!(world.job_of(&resume).status, Status::Running);
        world.perform_all(&site(), |_| 0);
        let job = world.job(id);
        assert_eq!(job.status, Status::Completed);
        assert_eq!((job.total_links, job.targets, job.broken_count), (2, 2, 1));
        world.check_counts(id);
    });
}

#[test]
fn a_pending_sitemap_is_still_a_sitemap_after_a_resume() {
    run(|disk| {
        let mut world = World::new(disk, "tables.db");
        let id = create(&mut world);
        let start = &world.outbox()[0];
        world.perform(&site(), start);

        for (version, kind) in [(28, LinkKind::Anchor), (29, LinkKind::Sitemap)] {
            world.record_version(version);
            world.job_of(&Command::Cancel { id, version: None });
            world.job_of(&Command::Resume { id, version: None });
            assert_eq!(world.outbox()[0].task.kind, kind);
        }
    });
}
