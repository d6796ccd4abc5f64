//! The commands of the log: changes without a session, and the messages of TigerBeetle clients.

use crate::{
    expected::{Checked, Entry},
    marks,
    model::{MAX_TIMESTAMP, SECOND},
    request::{Batch, Request, brief},
    sessions::{MAX_SESSIONS, Message, Response},
    world::World,
};
use holdfast_ledger::{AccountStatus, CreateResult, TransferStatus};
use holdfast_ledger_books::Change;
use holdfast_replica::DiskCommand;
use holdfast_sim::draw::SeededRng;

/// The number of clients that send requests.
const CLIENTS: u64 = 3;

impl World {
    pub(crate) fn create_main_accounts(&mut self) -> Checked {
        let accounts = self.generator.main_accounts(&mut self.machine.rng);
        self.create(Batch::CreateAccounts(accounts), self.epoch)
    }

    pub(crate) fn write(&mut self, rng: &mut SeededRng, number: u32) -> Checked {
        let clock = self.clock(rng);
        self.generator.begin_step(number, clock);
        let is_due = self
            .model
            .next_deadline()
            .is_some_and(|deadline| deadline <= clock + 1);
        if rng.chance(if is_due { self.rates.expiry } else { 0.01 }) {
            self.expire(clock)?;
        }

        if rng.chance(self.rates.limits) {
            let limits = self.generator.limits(rng, &self.model);
            self.model.set_limits(&limits);
            self.machine.marks.hit("account-limited");
            self.describe(|| brief(&limits));
            self.append(
                &Change::Limits(limits).encode(),
                clock,
                None,
                Response::None,
            )?;
        } else if rng.chance(self.rates.bulk) {
            let transfers = self.generator.bulk(rng, &self.model);
            self.create(Batch::CreateTransfers(transfers), clock)?;
        } else if rng.chance(self.rates.crowd) {
            self.register_crowd(rng, number, clock)?;
        } else if rng.chance(self.rates.sessions) {
            let batches = *rng.pick(&[1, 1, 2, 3]);
            let request = self.generator.write(rng, &self.model, batches);
            self.send(rng, request, clock)?;
        } else {
            let Request(mut batches) = self.generator.write(rng, &self.model, 1);
            self.create(batches.remove(0), clock)?;
        }
        self.check_state()
    }

    pub(crate) fn read(&mut self, rng: &mut SeededRng, number: u32) -> Checked {
        let clock = self.clock(rng);
        self.generator.begin_step(number, clock);
        if rng.chance(self.rates.sessions) {
            let batches = *rng.pick(&[1, 1, 2, 3]);
            let request = self.generator.read(rng, &self.model, batches);
            return self.send(rng, request, clock);
        }

        let Request(batches) = self.generator.read(rng, &self.model, 3);
        for batch in &batches {
            self.describe(|| batch.to_string());
            self.check_read(batch)?;
        }
        Ok(())
    }

    /// Returns the leader's clock, which sometimes goes back or stops right at a boundary.
    fn clock(&self, rng: &mut SeededRng) -> u64 {
        let clock = self.epoch + self.machine.now;
        let offset = rng.range(0, 4);
        let deadline = self.model.next_deadline();
        match rng.range(0, 12) {
            0 => clock - SECOND / 2,
            1 | 2 => deadline
                .filter(|deadline| *deadline < clock + SECOND)
                .map_or(clock, |deadline| deadline - offset),
            // A timeout of whole seconds can then end exactly at the largest timestamp.
            3 => clock + (MAX_TIMESTAMP - clock) % SECOND - offset,
            _ => clock,
        }
    }

    fn expire(&mut self, clock: u64) -> Checked {
        let count = self.model.expire_due(clock);
        if count > 0 {
            self.machine.marks.hit("reservation-ran-out");
        }
        self.describe(|| format!("expire at {clock}: {count} reservations are due"));
        self.append(&Change::Expiry.encode(), clock, None, Response::None)
    }

    /// Creates records without a session.
    fn create(&mut self, batch: Batch, clock: u64) -> Checked {
        let payload = match &batch {
            Batch::CreateAccounts(accounts) => Change::Accounts(accounts).encode(),
            Batch::CreateTransfers(transfers) => Change::Transfers(transfers).encode(),
            _ => unreachable!("reads need a session"),
        };
        let timestamp = self.model.request_time(clock, batch.timestamps());
        let body = batch.execute(&mut self.model, timestamp);
        self.describe(|| format!("{batch}: {}", batch.summarize(&body)));
        self.mark_results(&batch, &body);

        let commit = self.log.len() as u64 + 1;
        let expected = Response::Reply {
            commit,
            timestamp,
            body,
        };
        self.append(&payload, clock, Some(Request(vec![batch])), expected)
    }

    fn mark_results(&mut self, batch: &Batch, results: &[u8]) {
        for result in results.as_chunks().0 {
            let mark = match batch {
                Batch::CreateAccounts(_) => CreateResult::<AccountStatus>::from_bytes(result)
                    .map(|result| marks::of_account(result.status)),
                _ => CreateResult::<TransferStatus>::from_bytes(result)
                    .map(|result| marks::of_transfer(result.status)),
            };
            self.machine
                .marks
                .hit(mark.expect("the model returns known statuses"));
        }
    }

    /// Sends a request in a client's session, sometimes with a duplicate or an invalid header.
    fn send(&mut self, rng: &mut SeededRng, request: Request, clock: u64) -> Checked {
        let client = u128::from(rng.range(1, CLIENTS + 1));
        let registration = self.message(rng, client, None);
        let registers = rng.chance(0.9);
        if registers && self.sessions.last_message(client).is_none() {
            self.deliver(registration.clone(), clock)?;
        }

        let previous = self.sessions.last_message(client).cloned();
        let mut message = self.message(rng, client, Some(request));
        let header = &mut message.header;
        match rng.range(0, 60) {
            0 => header.session = header.session.saturating_sub(1),
            1 => header.session += 1,
            2 => header.release += 1,
            3 => header.number += 1,
            4 => header.number = header.number.saturating_sub(1),
            5 => header.parent ^= 1,
            6 => message.is_truncated = true,
            7 => message = registration,
            _ => {}
        }

        if let Some(previous) = previous.clone().filter(|_| rng.chance(0.2)) {
            self.machine.marks.hit("request-retried");
            self.deliver(previous, clock)?;
        }
        self.deliver(message, clock)?;
        match previous.filter(|_| rng.chance(0.1)) {
            Some(delayed) => self.deliver(delayed, clock),
            None => Ok(()),
        }
    }

    /// Registers so many clients that the session table is just full, or that some sessions are evicted.
    fn register_crowd(&mut self, rng: &mut SeededRng, number: u32, clock: u64) -> Checked {
        let count = MAX_SESSIONS as u64 - rng.range(0, CLIENTS + 1);
        self.describe(|| format!("{count} clients register"));
        for index in 0..count {
            let client = (u128::from(number) + 1) << 32 | u128::from(index);
            let message = self.message(rng, client, None);
            let index = self.log.len() as u64 + 1;
            let expected = self
                .sessions
                .respond(&mut self.model, &message, index, clock);
            self.append(&message.to_entry(), clock, None, expected)?;
        }
        Ok(())
    }

    fn message(&self, rng: &mut SeededRng, client: u128, request: Option<Request>) -> Message {
        Message {
            header: self.sessions.next_header(client, rng.bits().into()),
            request,
            is_truncated: false,
        }
    }

    fn deliver(&mut self, message: Message, clock: u64) -> Checked {
        let index = self.log.len() as u64 + 1;
        let expected = self
            .sessions
            .respond(&mut self.model, &message, index, clock);
        match expected {
            Response::None => self.machine.marks.hit("request-ignored"),
            Response::Evicted(_) => self.machine.marks.hit("client-evicted"),
            Response::Reply { .. } => {}
        }
        self.describe(|| {
            let header = message.header;
            let request = message.request.as_ref();
            let result = match (request, &expected) {
                (Some(request), Response::Reply { body, .. }) => request.0[0].summarize(body),
                (None, Response::Reply { commit, .. }) => format!("session {commit}"),
                (_, other) => format!("{other:?}"),
            };
            let request = request.map_or("Register".to_owned(), Request::to_string);
            format!(
                "client {}, request {}: {request}: {result}",
                header.client, header.number
            )
        });
        self.append(&message.to_entry(), clock, message.request, expected)
    }

    /// Adds a command to the log, and applies it if the process is running.
    fn append(
        &mut self,
        payload: &[u8],
        time: u64,
        request: Option<Request>,
        expected: Response,
    ) -> Checked {
        let command = DiskCommand {
            index: self.log.len() as u64 + 1,
            time,
            payload: payload.to_vec().into(),
        };
        self.log.push(Entry {
            command,
            request,
            expected,
        });
        self.apply(self.log.len() - 1..self.log.len())
    }
}
