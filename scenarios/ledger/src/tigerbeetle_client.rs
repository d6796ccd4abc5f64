//! A TigerBeetle client, which checks every response against the model of its own accounts.

use super::{
    client::{Checked, clocks, settings},
    session::{CLUSTER, PORT, Session, TIMEOUT},
};
use holdfast_harness::cluster::name;
use holdfast_host::Host;
use holdfast_ledger::{Account, ChangeEvent, ChangeEventsFilter, QueryFilter, Transfer};
use holdfast_ledger_fast_lane::{
    generate::Generator,
    model::Model,
    request::{Batch, Request},
};
use holdfast_ledger_service::Client;
use holdfast_sim::{check::Violation, draw::SeededRng, full::World};
use std::time::Duration;

/// The time allowed for reservations to be released after their deadlines.
const RELEASE_TIME: Duration = Duration::from_secs(30);
/// The maximum number of records per response, so that it arrives in time on a slow network.
const PAGE: u32 = 200;
/// The kind of the change event of an expiry.
const EXPIRED: u8 = 4;

pub(super) struct LedgerClient {
    world: World,
    number: u8,
    model: Model,
    generator: Generator,
    operations: u64,
}

impl LedgerClient {
    /// Sends requests until the last fault has ended.
    pub(super) async fn work(world: &World, host: &Host, number: u8) -> Checked<LedgerClient> {
        let mut rng = settings(world.plan().seed, number);
        let mut client = LedgerClient {
            world: world.clone(),
            number,
            model: Model::default(),
            generator: Generator::new(&mut rng, number),
            operations: 0,
        };
        let mut session = Session::register(world, host, number.into()).await?;
        let accounts = Batch::CreateAccounts(client.generator.main_accounts(&mut rng));
        client.call(&mut session, &Request(vec![accounts])).await?;

        let mut steps = world.steps(1..rng.magnitude(200, 1_500));
        while let Some(mut rng) = steps.next().await {
            client
                .generator
                .begin_step(steps.number(), client.model.last_timestamp());
            client.step(&mut session, &mut rng).await?;
        }
        Ok(client)
    }

    async fn step(&mut self, session: &mut Session, rng: &mut SeededRng) -> Checked {
        let nodes = u64::from(self.world.plan().nodes);
        let node = rng.range(0, nodes) as u32;
        if rng.chance(0.3) {
            session.prefer(node);
        }

        let batches = *rng.pick(&[1, 1, 1, 2]);
        match rng.range(0, 20) {
            0 => session.ping(rng.bits()).await,
            1 => session.provoke_eviction(rng).await,
            2 => {
                self.world.mark("invalid-frame-rejected");
                session.send_invalid_frame(rng).await
            }
            3..9 => {
                let mut request = self.generator.read(rng, &self.model, batches);
                if request.is_too_large() {
                    request.0.truncate(1);
                }
                self.call(session, &request).await
            }
            _ => {
                let request = self.generator.write(rng, &self.model, batches);
                self.call(session, &request).await?;
                if rng.chance(0.2) {
                    session.prefer(rng.range(0, nodes) as u32);
                    session.repeat(&request).await?;
                }
                Ok(())
            }
        }
    }

    /// Executes a request and checks its response.
    async fn call(&mut self, session: &mut Session, request: &Request) -> Checked {
        let (time, actual) = session.call(request).await?;
        self.operations += 1;
        if !request.is_write() {
            return self.check_read(session, request, &actual).await;
        }

        let earliest = self.model.last_timestamp() + request.timestamps() as u64;
        if time < earliest {
            let message = format!("expected a timestamp of at least {earliest}, got {time}");
            return Err(Violation::new("register", message));
        }
        for expiry in self.expiries(session, time).await? {
            self.expire(&expiry)?;
        }
        let expected = request.execute(&mut self.model, time);
        if actual != expected {
            return Err(Violation::new(
                "register",
                request.difference(&expected, &actual),
            ));
        }
        Ok(())
    }

    /// Checks a read, which may have seen some expiries that the model has not.
    async fn check_read(
        &mut self,
        session: &mut Session,
        request: &Request,
        actual: &[u8],
    ) -> Checked {
        let mut expected = request.execute(&mut self.model, 0);
        if actual == expected {
            return Ok(());
        }
        for expiry in self.expiries(session, i64::MAX as u64).await? {
            self.expire(&expiry)?;
            expected = request.execute(&mut self.model, 0);
            if actual == expected {
                return Ok(());
            }
        }
        Err(Violation::new(
            "recall",
            request.difference(&expected, actual),
        ))
    }

    /// Reads the new expiries of this client's reservations, up to the time `until`.
    async fn expiries(&self, session: &mut Session, until: u64) -> Checked<Vec<ChangeEvent>> {
        let deadline = self.model.next_deadline().unwrap_or(u64::MAX);
        let mut from = deadline.max(self.model.last_timestamp() + 1);
        let mut expiries = Vec::new();
        while from <= until {
            let request = Request(vec![Batch::GetChangeEvents(ChangeEventsFilter {
                timestamp_min: from,
                timestamp_max: until,
                limit: PAGE,
                ..ChangeEventsFilter::default()
            })]);
            let (_, body) = session.call(&request).await?;
            let events: Vec<_> = body
                .as_chunks()
                .0
                .iter()
                .map(ChangeEvent::from_bytes)
                .collect();
            from = events
                .get(PAGE as usize - 1)
                .map_or(u64::MAX, |last| last.timestamp + 1);
            expiries.extend(events.into_iter().filter(|event| {
                event.kind == EXPIRED && self.model.transfers().contains_key(&event.transfer_id)
            }));
        }
        Ok(expiries)
    }

    fn expire(&mut self, event: &ChangeEvent) -> Checked {
        self.world.mark("reservation-ran-out");
        if self.model.expire(event.transfer_id, event.timestamp) {
            return Ok(());
        }
        let message = format!(
            "expected only open reservations to expire, after their deadlines, got {event:?}"
        );
        Err(Violation::new("register", message))
    }

    /// Checks that reservations still expire, and that every node has the model's records. Returns the number of requests.
    pub(super) async fn audit(mut self, host: &Host) -> Checked<u64> {
        let client = u128::from(self.number) << 8;
        let mut session = Session::register(&self.world, host, client).await?;
        self.reserve(&mut session).await?;
        host.sleep(2 * TIMEOUT).await;
        self.await_expiries(&mut session).await?;
        self.check_own_client(host, client + 1).await?;

        let ids: Vec<u128> = self.model.transfers().keys().copied().collect();
        let lookups = ids
            .chunks(PAGE as usize)
            .map(|ids| Batch::LookupTransfers(ids.to_vec()));
        let mut batches: Vec<Batch> = lookups.collect();
        batches.push(Batch::LookupAccounts(
            self.model.accounts().keys().copied().collect(),
        ));
        // This also finds transfers that must not exist.
        batches.push(Batch::QueryTransfers(QueryFilter {
            ledger: self.generator.first_ledger(),
            limit: PAGE,
            flags: QueryFilter::REVERSED,
            ..QueryFilter::default()
        }));
        for node in 0..self.world.plan().nodes {
            session.pin(node);
            for batch in &batches {
                let checked = self.call(&mut session, &Request(vec![batch.clone()])).await;
                checked.map_err(|violation| violation.at(node))?;
            }
        }
        Ok(self.operations)
    }

    /// Creates a reservation that expires after a second, between new accounts.
    async fn reserve(&mut self, session: &mut Session) -> Checked {
        let ids = [1, 2].map(|number| u128::from(self.number) << 120 | 1 << 119 | number);
        let ledger = self.generator.first_ledger();
        let accounts = ids.map(|id| Account {
            id,
            ledger,
            code: 1,
            ..Account::default()
        });
        let pending = Transfer {
            id: ids[0],
            debit_account_id: ids[0],
            credit_account_id: ids[1],
            amount: 1,
            timeout: 1,
            ledger,
            code: 1,
            flags: Transfer::PENDING,
            ..Transfer::default()
        };
        self.call(
            session,
            &Request(vec![Batch::CreateAccounts(accounts.to_vec())]),
        )
        .await?;
        self.call(
            session,
            &Request(vec![Batch::CreateTransfers(vec![pending])]),
        )
        .await
    }

    /// Waits for the release of the reservations that have expired by every clock. A clock that was an hour ahead may
    /// have set deadlines that the others reach only in another hour.
    async fn await_expiries(&mut self, session: &mut Session) -> Checked {
        let slowest_clock = clocks(&self.world).into_iter().min().unwrap_or(0);
        let until = self.world.now() + RELEASE_TIME;
        while let Some(deadline) = self
            .model
            .next_deadline()
            .filter(|deadline| *deadline < slowest_clock)
        {
            if self.world.now() > until {
                let message = format!(
                    "expected the reservation with the deadline {deadline} to be released, got it still open \
                     {RELEASE_TIME:?} after {slowest_clock}"
                );
                return Err(Violation::new("liveness", message));
            }
            for expiry in self.expiries(session, i64::MAX as u64).await? {
                self.expire(&expiry)?;
            }
            self.world.sleep(TIMEOUT / 2).await;
        }
        Ok(())
    }

    /// Looks up some transfers through the service's own client.
    async fn check_own_client(&self, host: &Host, client: u128) -> Checked {
        let expected: Vec<Transfer> = self.model.transfers().values().take(20).copied().collect();
        let ids: Vec<u128> = expected.iter().map(|transfer| transfer.id).collect();
        let nodes = (0..self.world.plan().nodes)
            .map(|node| (name(node), PORT))
            .collect();
        let lookup = async {
            let mut client = Client::register(host, nodes, CLUSTER, 5 * TIMEOUT, client).await?;
            client.lookup_transfers(&ids).await
        };
        match host.timeout(4 * RELEASE_TIME, lookup).await {
            Ok(Ok(actual)) if actual == expected => Ok(()),
            other => Err(Violation::new(
                "recall",
                format!("expected {expected:?}, got {other:?}"),
            )),
        }
    }
}
