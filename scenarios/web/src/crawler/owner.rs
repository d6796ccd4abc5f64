//! The owner of the jobs, who starts, changes and inspects them while the faults last.

use super::{
    ENTITY, generate,
    job::{JOBS, Job},
    options::invalid_request,
    web::Web,
};
use holdfast_api::ProblemKind;
use holdfast_harness::{
    expect::{Checked, expect_equal},
    rest::{RestClient, command},
};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::Method;
use std::{sync::Arc, time::Duration};

/// The maximum number of jobs that exist at once.
const MAX_JOBS: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Start,
    Inspect,
    Pause,
    Resume,
    Delete,
    List,
    Invalid,
    ChangeSite,
    Outage,
}

const WEIGHTS: [(Operation, usize); 8] = [
    (Operation::Inspect, 5),
    (Operation::Pause, 3),
    (Operation::Resume, 5),
    (Operation::Delete, 1),
    (Operation::List, 1),
    (Operation::Invalid, 1),
    (Operation::ChangeSite, 4),
    (Operation::Outage, 3),
];

pub(super) struct Owner {
    pub client: Arc<RestClient>,
    pub web: Arc<Web>,
    /// Oldest first, including deleted jobs.
    pub jobs: Vec<Job>,
}

impl Owner {
    pub fn new(world: &World, host: &Host, web: Arc<Web>) -> Owner {
        Owner {
            client: Arc::new(RestClient::new(world, host, None)),
            web,
            jobs: Vec::new(),
        }
    }

    pub async fn run(&mut self) -> Checked {
        let world = self.client.world.clone();
        let mut swarm = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 1);
        let mut operations = vec![Operation::Start; 4];
        for (operation, weight) in WEIGHTS {
            if swarm.chance(0.8) {
                operations.extend(vec![operation; weight]);
            }
        }

        let mut steps = world.steps(30..800);
        while let Some(mut rng) = steps.next().await {
            let live = self.jobs.iter().filter(|job| !job.is_deleted).count();
            let name = format!("site{}", steps.number());
            match *rng.pick(&operations) {
                Operation::List => self.list(rng.range(0, 4)).await?,
                Operation::Invalid => {
                    let call = command(Method::POST, JOBS, &name).json(&invalid_request(&mut rng));
                    self.client
                        .send(&call)
                        .await?
                        .expect(Err(ProblemKind::BadRequest))?;
                }
                operation if live == 0 || (operation == Operation::Start && live < MAX_JOBS) => {
                    let site = generate::site(&mut rng, &name);
                    let job = Job::start(&self.client, &self.web, site, &mut rng).await?;
                    self.jobs.push(job);
                }
                operation => {
                    // Prefer recent jobs, which are more often running.
                    let index =
                        self.jobs.len() - rng.magnitude(1, self.jobs.len() as u64 + 1) as usize;
                    operate(&mut self.jobs[index], operation, &mut rng).await?;
                }
            }
        }
        Ok(())
    }

    pub async fn list(&self, limit: u64) -> Checked {
        let listed = self
            .client
            .list(&format!("{JOBS}?limit={limit}"), "jobs")
            .await?;
        let mut actual = Vec::from_iter(
            listed
                .iter()
                .map(|job| job["id"].as_str().unwrap_or_default()),
        );
        // Other workloads have jobs of their own.
        if self.client.world.is_shared_by_workloads() {
            actual.retain(|id| self.jobs.iter().any(|job| job.id == *id));
        }
        let live = self.jobs.iter().rev().filter(|job| !job.is_deleted);
        expect_equal(
            "answers",
            "the jobs, newest first",
            Vec::from_iter(live.map(|job| job.id.as_str())),
            actual,
        )
    }
}

async fn operate(job: &mut Job, operation: Operation, rng: &mut SeededRng) -> Checked {
    match (operation, &job.before_outage) {
        _ if job.is_deleted => return job.expect_not_found(rng).await,
        (Operation::Delete, _) => return job.delete().await,
        (_, Some(before)) => return job.check_outage(before).await.map(drop),
        (Operation::Pause, _) => return job.pause().await,
        _ => {}
    }

    let snapshot = job.inspect(rng.range(0, 8)).await?;
    match operation {
        Operation::ChangeSite if job.revisits => job.change_site(&snapshot, rng),
        Operation::ChangeSite if snapshot.is_complete() && !job.is_frozen => {
            job.change_site(&snapshot, rng);
            job.resume(&snapshot, 0, None).await?;
        }
        Operation::Outage if snapshot.is_complete() && !job.is_frozen => {
            job.begin_outage(&snapshot, rng).await?;
        }
        Operation::Resume if !job.is_frozen => {
            let delay = rng.chance(0.15).then_some(Duration::from_millis(100));
            job.resume(&snapshot, rng.range(0, 3), delay).await?;
        }
        _ if snapshot.is_complete() => job.check_sitemap(&snapshot, rng).await?,
        _ => {}
    }
    Ok(())
}
