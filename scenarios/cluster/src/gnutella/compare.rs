//! Compares five search strategies on the same nodes, files and queries.

use crate::gnutella::{
    MILLISECOND, MINUTE, dht, oracle,
    workload::{NetworkParameters, PlannedQuery, SearchRecord, Workload},
};
use holdfast_gnutella::{Rate, SECOND, SearchCriteria, Strategy, USUAL_RESULTS};
use holdfast_record::comparison::{Comparison, SearchOutcome, Way};

/// The interval between the starts of two queries.
const SPACING: u64 = 200 * MILLISECOND;
/// The duration of the churn phase in which routing table maintenance is measured.
const CHURN_TIME: u64 = 10 * MINUTE;

/// The Gnutella search strategies.
pub const WAYS: [(Strategy, &str, &str); 4] = [
    (
        Strategy::Flooding,
        "flooding",
        "Each ultrapeer forwards a query to all its neighbours and leaves, with a TTL of 7.",
    ),
    (
        Strategy::Dynamic,
        "dynamic querying",
        "The searching node's ultrapeer widens the search step by step, and stops when it has enough results.",
    ),
    (
        Strategy::Routed,
        "query routing",
        "The query floods the ultrapeers. Keyword tables filter the last hop and delivery to each leaf.",
    ),
    (
        Strategy::DynamicRouted,
        "both",
        "Dynamic querying with query routing. This is how Holdfast searches.",
    ),
];

/// A network without churn, and its queries.
pub struct Stage {
    workload: Workload,
    planned_queries: Vec<PlannedQuery>,
    /// The results so far.
    pub comparison: Comparison,
}

impl Stage {
    /// Grows a network and generates its queries.
    ///
    /// # Panics
    /// Panics if there are more queries than nodes.
    pub fn new(seed: u64, nodes: u32, query_count: usize) -> Stage {
        let mut parameters = NetworkParameters::usual(nodes);
        // Flooding would hit the rate limits, and so appear cheaper and less effective than it is.
        let unlimited = Rate { every: 0, burst: 1 };
        (parameters.config.relayed_queries, parameters.config.output) = ([unlimited; 3], unlimited);
        parameters.config.mix_period = 1_000_000 * MINUTE;
        let mut workload = Workload::new(seed, parameters);
        workload.grow();
        let mut requesters: Vec<u32> = (0..nodes).collect();
        workload.rng.shuffle(&mut requesters);
        let Workload {
            catalog,
            rng,
            world,
            ultrapeers,
            ..
        } = &mut workload;
        let query = |requester: &u32| PlannedQuery {
            requester: *requester,
            criteria: SearchCriteria::words(catalog.query(rng)),
        };
        let planned_queries: Vec<PlannedQuery> =
            requesters[..query_count].iter().map(query).collect();
        let copies = |query: &PlannedQuery| {
            oracle::copies(world, &query.criteria, usize::MAX, |node, _| {
                node != query.requester
            }) as u32
        };
        let comparison = Comparison {
            seed,
            nodes,
            ultrapeers: ultrapeers.len() as u32,
            links: world
                .honest()
                .map(|(_, node)| node.servent.peers().len() as u64)
                .sum::<u64>()
                / 2,
            files: world
                .honest()
                .map(|(_, node)| node.servent.library().files().len() as u64)
                .sum(),
            target_results: USUAL_RESULTS.into(),
            matches: planned_queries.iter().map(copies).collect(),
            ways: Vec::new(),
        };
        Stage {
            workload,
            planned_queries,
            comparison,
        }
    }

    /// Runs all queries with one of the [`WAYS`].
    pub fn ask(&mut self, (strategy, name, about): (Strategy, &str, &str)) {
        let workload = &mut self.workload;
        for node in 0..workload.parameters.nodes {
            workload
                .world
                .act(node, |servent, _| servent.set_strategy(strategy));
        }
        let began = workload.world.now();
        let first = workload.world.meter.costs.len();
        let mut outcomes = vec![SearchOutcome::default(); self.planned_queries.len()];
        let mut waiting = self.planned_queries.iter().enumerate().peekable();
        while waiting.peek().is_some() || !workload.running.is_empty() {
            if let Some((number, query)) = waiting
                .next_if(|(number, _)| began + *number as u64 * SPACING <= workload.world.now())
            {
                workload.world.meter.follow(query.requester);
                workload.search(number, query.requester, query.criteria.clone());
            }
            workload.step();
            workload
                .ended
                .iter()
                .for_each(|record| outcomes[record.number] = outcome(record));
        }
        // Hits that arrive after their search has ended also count towards its cost.
        workload.run_until(workload.world.now() + 5 * SECOND);
        for (outcome, cost) in outcomes
            .iter_mut()
            .zip(&workload.world.meter.costs[first..])
        {
            outcome.queries = cost.queries;
            outcome.replies = cost.replies;
        }
        self.comparison.ways.push(Way {
            name: name.to_owned(),
            about: about.to_owned(),
            maintenance: 0.0,
            outcomes,
        });
    }

    /// Runs all queries in a DHT of the same nodes.
    pub fn ask_dht(&mut self) {
        self.comparison
            .ways
            .push(dht::measure_strategy(&self.workload, &self.planned_queries));
    }

    /// Runs a churn phase and adds the cost of routing table maintenance to the strategies that use the tables.
    pub fn finish(mut self) -> Comparison {
        let workload = &mut self.workload;
        let before = workload.world.meter.tables;
        workload.set_churn(Some(crate::gnutella::hour::SESSION));
        workload.run_until(workload.world.now() + CHURN_TIME);
        let hourly = (workload.world.meter.tables - before) * 60 * MINUTE / CHURN_TIME;
        let is_routed =
            |strategy: &&mut Way| WAYS[2..].iter().any(|(_, name, _)| *name == strategy.name);
        for strategy in self.comparison.ways.iter_mut().filter(is_routed) {
            strategy.maintenance = hourly as f64 / f64::from(workload.parameters.nodes);
        }
        self.comparison
    }
}

fn outcome(record: &SearchRecord) -> SearchOutcome {
    let after = |(at, _): &(u64, _)| ((at - record.began) / MILLISECOND) as u32;
    let first = record.found.first();
    let enough = record.found.get(usize::from(record.criteria.results) - 1);
    SearchOutcome {
        results: record.found.len() as u32,
        hops: first.map(|(_, file)| file.source.hops.into()),
        first_ms: first.map(after),
        enough_ms: enough.or(record.found.last()).map(after),
        ..SearchOutcome::default()
    }
}
