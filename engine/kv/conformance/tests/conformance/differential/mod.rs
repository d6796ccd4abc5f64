//! Sends the same random operations to the real etcd and to our node, and compares every field of every reply.

mod auth;
mod generator;
mod leases;
mod normal;
mod watches;

use crate::server::{Program, get, unary};
use generator::Generator;
use holdfast_etcd::{Call, Code, Error, Message, messages::*};
use holdfast_http::grpc::{Channel, Status};
use normal::Reply;
use std::{collections::BTreeSet, fmt::Debug};

const OPERATIONS: usize = 100_000;
/// The operations are spread over so many pairs of servers, which work at the same time.
const PAIRS: usize = 4;
/// The operations of each pair that are about users and roles.
const AUTH_OPERATIONS: usize = 1_500;
/// A pair stops at so many differences, since later ones mostly follow from the first.
const DIFFERENCES: usize = 6;
/// The operations between two rounds of watchers. etcd needs a tenth of a second for each round.
const BETWEEN_WATCHES: usize = 500;

/// etcd and our node, in this order, which have got the same requests so far.
struct Pair {
    channels: [Channel; 2],
    generator: Generator,
    operations: usize,
    events: usize,
    errors: BTreeSet<String>,
    differences: Vec<String>,
}

impl Pair {
    fn compare<T: Debug + PartialEq>(&mut self, request: &dyn Debug, etcd: &T, ours: &T) {
        if etcd != ours {
            let at = self.operations;
            let compacted = self.generator.compacted;
            self.differences.push(format!(
                "operation {at}, compacted at {compacted}: {request:?}\n  etcd: {etcd:?}\n  ours: {ours:?}"
            ));
        }
    }

    /// Asks both, and compares the replies after `settle` has removed what etcd leaves open. Returns etcd's.
    async fn both_with<Q: Message + Debug, A: Reply>(
        &mut self,
        call: Call<Q, A>,
        request: &Q,
        mut settle: impl FnMut(&Q, &mut A),
    ) -> Result<A, Status> {
        let [etcd, ours] = &self.channels;
        let (mut etcd, mut ours) =
            tokio::join!(biased; unary(etcd, call, request), unary(ours, call, request));
        for reply in [&mut etcd, &mut ours].into_iter().flatten() {
            normal::header(reply.header());
            settle(request, reply);
        }
        // If both a request and its token are wrong, etcd tells of the request, and we tell of the token.
        if let (Err(etcd), Err(ours)) = (&etcd, &mut ours)
            && etcd.code == Code::InvalidArgument as u16
            && ours.message == Error::INVALID_TOKEN.text
        {
            ours.clone_from(etcd);
        }
        self.operations += 1;
        self.compare(&(call.method, request), &etcd, &ours);
        match etcd.as_mut().map(Reply::header) {
            Ok(Some(header)) => {
                self.generator.revision = self.generator.revision.max(header.revision)
            }
            Ok(None) => {}
            Err(status) => drop(self.errors.insert(status.message.clone())),
        }
        etcd
    }

    async fn both<Q: Message + Debug, A: Reply>(&mut self, call: Call<Q, A>, request: &Q) {
        let _ = self.both_with(call, request, |_, _| {}).await;
    }

    /// One operation on keys.
    async fn use_keys(&mut self) {
        match self.generator.below(100) {
            0..30 => {
                let request = self.generator.range();
                let _ = self.both_with(Call::RANGE, &request, normal::range).await;
            }
            30..62 => {
                let request = self.generator.put();
                self.both(Call::PUT, &request).await;
            }
            62..68 => {
                let request = self.generator.delete();
                self.both(Call::DELETE_RANGE, &request).await;
            }
            _ => {
                let request = self.generator.transaction();
                let _ = self
                    .both_with(Call::TXN, &request, normal::transaction)
                    .await;
            }
        }
    }

    async fn use_keys_or_leases(&mut self) {
        if self.generator.one_in(10) {
            self.use_leases().await
        } else {
            self.use_keys().await
        }
    }

    async fn compact(&mut self) {
        let request = CompactionRequest {
            revision: self.generator.revision(),
            physical: self.generator.one_in(4),
        };
        if self
            .both_with(Call::COMPACT, &request, |_, _| {})
            .await
            .is_ok()
        {
            self.generator.compacted = request.revision;
        }
    }

    fn goes_on(&self, until: usize) -> bool {
        self.operations < until && self.differences.len() < DIFFERENCES
    }

    async fn run(&mut self, operations: usize) {
        self.use_auth(AUTH_OPERATIONS).await;
        let mut watched = 0;
        while self.goes_on(operations) {
            if self.operations >= watched + BETWEEN_WATCHES {
                watched = self.operations;
                self.watch().await;
            } else if self.generator.one_in(150) {
                self.compact().await;
            } else {
                self.use_keys_or_leases().await;
            }
        }
        let everything = RangeRequest {
            range_end: "\0".into(),
            ..get("\0")
        };
        self.both(Call::RANGE, &everything).await;
        self.grant_odd_leases().await;
    }
}

/// Returns the texts of the errors that etcd gave.
async fn run_pair(programs: &[Program; 2], seed: u64) -> BTreeSet<String> {
    let (etcd, ours) = tokio::join!(biased; programs[0].start(1), programs[1].start(1));
    let mut pair = Pair {
        channels: [etcd[0].connect().await, ours[0].connect().await],
        generator: Generator::new(seed),
        operations: 0,
        events: 0,
        errors: BTreeSet::new(),
        differences: Vec::new(),
    };
    pair.run(OPERATIONS / PAIRS).await;
    let differences = pair.differences.join("\n");
    assert!(differences.is_empty(), "seed {seed}:\n{differences}");
    let operations = pair.operations;
    let revision = pair.generator.revision;
    let events = pair.events;
    println!("seed {seed}: {operations} operations, {revision} revisions, {events} events");
    assert!(operations >= OPERATIONS / PAIRS && revision > 5_000 && events > 5_000);
    pair.errors
}

/// `HOLDFAST_ETCD_SEED` gives other operations.
#[test]
fn a_hundred_thousand_random_operations_get_etcds_replies() {
    let test = "the comparison with etcd";
    let Some(programs) = Program::etcd(test).and_then(|etcd| Some([etcd, Program::subject(test)?]))
    else {
        return;
    };
    let first = std::env::var("HOLDFAST_ETCD_SEED");
    let first: u64 = first.map_or(0, |seed| seed.parse().expect("a number"));
    let errors: BTreeSet<String> = std::thread::scope(|scope| {
        let programs = &programs;
        let spawn = |seed| {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            scope.spawn(move || {
                runtime
                    .expect("a runtime")
                    .block_on(run_pair(programs, seed))
            })
        };
        let pairs: Vec<_> = (first..).take(PAIRS).map(spawn).collect();
        let ended = pairs.into_iter().map(|pair| pair.join());
        ended
            .flat_map(|errors| errors.expect("the pair agrees"))
            .collect()
    });
    for error in [
        Error::EMPTY_KEY,
        Error::KEY_NOT_FOUND,
        Error::VALUE_PROVIDED,
        Error::LEASE_PROVIDED,
        Error::TOO_MANY_OPS,
        Error::DUPLICATE_KEY,
        Error::COMPACTED,
        Error::FUTURE_REVISION,
        Error::LEASE_NOT_FOUND,
        Error::LEASE_EXISTS,
        Error::LEASE_TTL_TOO_LARGE,
        Error::USER_EXISTS,
        Error::USER_EMPTY,
        Error::USER_NOT_FOUND,
        Error::ROLE_EXISTS,
        Error::ROLE_NOT_FOUND,
        Error::ROLE_NOT_GRANTED,
        Error::PERMISSION_NOT_GRANTED,
        Error::PERMISSION_DENIED,
        Error::AUTH_FAILED,
        Error::AUTH_NOT_ENABLED,
        Error::INVALID_TOKEN,
        Error::ROOT_USER_MISSING,
        Error::ROOT_ROLE_MISSING,
    ] {
        assert!(errors.contains(&*error.text), "no request met `{error}`");
    }
}
