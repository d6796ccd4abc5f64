//! A routing table against a flat list of contacts that follows BEP 5, with round-trip times as in RFC 6298.

use super::{Checked, MS, SECOND, expect, random_bytes};
use holdfast_kademlia::{
    Config, ContactOutcome, Health, Id, Table,
    krpc::{Contact, ContactV4},
};
use holdfast_sim::draw::SeededRng;
use std::net::{Ipv4Addr, SocketAddrV4};

const STEPS: u32 = 150;
/// The resolution of the table's timestamps.
const TICK: u64 = 1 << 28;
const QUARTER_HOUR: u64 = 900 * SECOND;
const MAX_REPLACEMENTS: usize = 64;

#[derive(Clone)]
struct Known {
    contact: ContactV4,
    responded_at: u64,
    failures: u32,
    is_pinged: bool,
    /// The smoothed round-trip time and its variation, in milliseconds.
    trips: Option<(f64, f64)>,
}

impl Known {
    fn is_bad(&self) -> bool {
        self.failures > 1
    }

    fn respond(&mut self, now: u64, rtt: Option<u64>) {
        (self.responded_at, self.failures, self.is_pinged) = (now, 0, false);
        if let Some(sample) = rtt.map(|rtt| (rtt / MS).min(8_000) as f64) {
            let smooth = |(mean, variation): (f64, f64)| {
                (
                    0.875 * mean + 0.125 * sample,
                    0.75 * variation + 0.25 * (mean - sample).abs(),
                )
            };
            self.trips = Some(self.trips.map_or((sample, sample / 2.0), smooth));
        }
    }
}

#[derive(Clone)]
struct Model {
    own: Id,
    config: Config,
    /// The contacts and the replacement candidates, oldest first.
    known: Vec<Known>,
    spares: Vec<ContactV4>,
    /// The time of the last activity in each bucket.
    active: Vec<u64>,
}

fn xor(a: Id, b: Id) -> [u8; 20] {
    std::array::from_fn(|at| a.as_bytes()[at] ^ b.as_bytes()[at])
}

impl Model {
    fn bucket(&self, id: Id) -> usize {
        let distance = xor(self.own, id);
        let last = self.active.len() - 1;
        (0..last)
            .find(|bit| distance[bit / 8] & (128 >> (bit % 8)) != 0)
            .unwrap_or(last)
    }

    /// Returns the indexes of the contacts in the bucket of `id`, and whether it is full.
    fn neighbours(&self, id: Id) -> (Vec<usize>, bool) {
        let bucket = self.bucket(id);
        let all = Vec::from_iter(
            (0..self.known.len()).filter(|at| self.bucket(self.known[*at].contact.id) == bucket),
        );
        let factors: &[usize] = if self.config.wide_buckets {
            &[16, 8, 4, 2]
        } else {
            &[2, 2]
        };
        let factor = factors
            .get(bucket)
            .filter(|_| bucket + 1 < self.active.len());
        let is_full = all.len() >= self.config.k * factor.unwrap_or(&1);
        (all, is_full)
    }

    fn has_room_for(&self, id: Id) -> bool {
        let (neighbours, is_full) = self.neighbours(id);
        let is_free = !is_full
            || self.bucket(id) + 1 == self.active.len()
            || neighbours.iter().any(|at| self.known[*at].is_bad());
        id != self.own
            && self
                .known
                .iter()
                .find(|known| known.contact.id == id)
                .map_or(is_free, Known::is_bad)
    }

    fn record_response(
        &mut self,
        now: u64,
        contact: ContactV4,
        rtt: Option<u64>,
    ) -> ContactOutcome<SocketAddrV4> {
        let bucket = self.bucket(contact.id);
        if let Some(known) = self.known.iter_mut().find(|known| known.contact == contact) {
            known.respond(now, rtt);
            self.active[bucket] = now;
            return ContactOutcome::Known;
        }
        if contact.id == self.own
            || self
                .known
                .iter()
                .any(|known| known.contact.id == contact.id && !known.is_bad())
        {
            return ContactOutcome::KeptOut;
        }
        self.known.retain(|known| {
            known.contact.id != contact.id && known.contact.address != contact.address
        });

        let (neighbours, is_full) = self.neighbours(contact.id);
        let ip = contact.address.ip();
        let in_subnet = neighbours
            .iter()
            .filter(|at| self.known[**at].contact.address.ip().octets()[..3] == ip.octets()[..3]);
        let is_crowded = in_subnet.count() >= self.config.per_network
            || self
                .known
                .iter()
                .any(|known| known.contact.address.ip() == ip);
        if is_crowded && !ip.is_private() {
            return ContactOutcome::KeptOut;
        }
        if is_full && bucket + 1 == self.active.len() {
            self.active.push(self.active[bucket]);
            return self.record_response(now, contact, rtt);
        }
        self.spares
            .retain(|spare| spare.id != contact.id && spare.address != contact.address);
        if is_full {
            let Some(bad) = neighbours.iter().find(|at| self.known[**at].is_bad()) else {
                return self.keep_spare(now, contact, &neighbours);
            };
            self.known.remove(*bad);
        }
        let mut known = Known {
            contact,
            responded_at: now,
            failures: 0,
            is_pinged: false,
            trips: None,
        };
        known.respond(now, rtt);
        self.known.push(known);
        self.active[bucket] = now;
        ContactOutcome::Entered
    }

    fn replacements_near(&self, id: Id) -> Vec<usize> {
        (0..self.spares.len())
            .filter(|at| self.bucket(self.spares[*at].id) == self.bucket(id))
            .collect()
    }

    fn keep_spare(
        &mut self,
        now: u64,
        contact: ContactV4,
        neighbours: &[usize],
    ) -> ContactOutcome<SocketAddrV4> {
        let competitors = self.replacements_near(contact.id);
        if competitors.len() >= self.config.k {
            self.spares.remove(competitors[0]);
        }
        self.spares.push(contact);
        self.spares
            .drain(..self.spares.len().saturating_sub(MAX_REPLACEMENTS));
        let oldest = neighbours
            .iter()
            .min_by_key(|at| self.known[**at].responded_at);
        let oldest = &mut self.known[*oldest.expect("the bucket is full")];
        let is_due = !oldest.is_pinged && now > oldest.responded_at + QUARTER_HOUR;
        oldest.is_pinged |= is_due;
        ContactOutcome::Spare(is_due.then_some(oldest.contact))
    }

    fn failed(&mut self, contact: ContactV4) -> Option<ContactV4> {
        self.spares.retain(|spare| *spare != contact);
        let known = self
            .known
            .iter_mut()
            .find(|known| known.contact == contact)?;
        known.failures += 1;
        known.is_pinged = false;
        let is_bad = known.is_bad();
        let newest = self
            .replacements_near(contact.id)
            .pop()
            .filter(|_| is_bad)?;
        Some(self.spares.remove(newest))
    }

    fn check_closest(
        &self,
        table: &Table<SocketAddrV4>,
        first: ContactV4,
        rng: &mut SeededRng,
    ) -> Checked {
        let count = rng.magnitude(1, 30) as usize;
        let with_bad = rng.chance(0.5);
        let eligible = self
            .known
            .iter()
            .filter(|known| with_bad || !known.is_bad());
        let mut expected = Vec::from_iter(eligible.map(|known| known.contact));
        expected.sort_by_cached_key(|contact| xor(contact.id, first.id));
        expected.truncate(count);
        // The result is appended to what the caller already has.
        let mut actual = vec![first; rng.range(0, 3) as usize];
        expected.splice(..0, actual.clone());
        table.closest(first.id, count, with_bad, &self.config, &mut actual);
        expect("the closest contacts", expected, actual)
    }

    fn check_health(&self, table: &Table<SocketAddrV4>, at: u64) -> Checked {
        let live = Vec::from_iter(self.known.iter().filter(|known| !known.is_bad()));
        let good = live
            .iter()
            .filter(|known| at <= known.responded_at + QUARTER_HOUR)
            .count();
        let bad = self.known.len() - live.len();
        let health = Health {
            good,
            questionable: live.len() - good,
            bad,
            spares: self.spares.len(),
            buckets: self.active.len(),
        };
        expect("the health of a table", health, table.health(at))?;
        expect(
            "a table's size, bad contacts and depth, and whether it is empty, deserted and sparse",
            (
                self.known.len(),
                bad,
                self.active.len() - 1,
                self.known.is_empty(),
                live.is_empty(),
                live.len() < self.config.k,
            ),
            (
                table.len(),
                table.bad().count(),
                table.depth() as usize,
                table.is_empty(),
                table.is_deserted(),
                table.is_sparse(self.config.k),
            ),
        )
    }

    /// Checks, on copies, a response at the last instant at which the oldest contact of its bucket is good.
    fn check_questionable(&self, table: &Table<SocketAddrV4>, contact: ContactV4) -> Checked {
        let (neighbours, is_full) = self.neighbours(contact.id);
        let oldest = neighbours
            .iter()
            .map(|at| self.known[*at].responded_at)
            .min();
        oldest.filter(|_| is_full).map_or(Ok(()), |responded_at| {
            let at = responded_at + QUARTER_HOUR;
            expect(
                "the effect of a response just before a contact becomes questionable",
                self.clone().record_response(at, contact, None),
                table
                    .clone()
                    .record_response(at, contact, None, &self.config),
            )
        })
    }

    fn check_trips(
        &self,
        table: &Table<SocketAddrV4>,
        contact: ContactV4,
        deviations: u32,
    ) -> Checked {
        let trips = table.round_trips(&contact);
        let smoothed = self
            .known
            .iter()
            .find(|known| known.contact == contact)
            .and_then(|known| known.trips);
        let timeout = smoothed.map(|(mean, variation)| {
            (mean + f64::from(deviations) * variation).clamp(50.0, 2_000.0)
        });
        for (subject, expected, actual, rounding) in [
            (
                "the mean round-trip time in milliseconds",
                smoothed.map(|(mean, _)| mean),
                trips.mean(),
                1.5,
            ),
            (
                "the soft timeout in milliseconds",
                timeout,
                trips.soft_timeout(deviations),
                f64::from(3 + 3 * deviations),
            ),
        ] {
            let actual = actual.map(|nanos| nanos as f64 / MS as f64);
            let is_close = expected
                .zip(actual)
                .is_some_and(|(a, b)| (a - b).abs() <= rounding);
            if !is_close {
                expect(subject, expected, actual)?;
            }
        }
        Ok(())
    }

    fn check_refresh(&mut self, table: &mut Table<SocketAddrV4>, now: u64) -> Checked {
        let due = self.active.iter().min().expect("there is a bucket") + QUARTER_HOUR;
        expect("the time of the next refresh", due, table.stale_at())?;
        let early = [due - 1, due].map(|at| table.clone().take_stale(at, &self.config).is_some());
        expect(
            "whether a bucket is stale just before and at that time",
            [false, true],
            early,
        )?;
        let stale = self
            .active
            .iter()
            .position(|active| active + QUARTER_HOUR <= now);
        if let Some(stale) = stale {
            self.active[stale] = now;
        }
        expect(
            "the bucket to refresh",
            stale,
            table
                .take_stale(now, &self.config)
                .map(|depth| depth as usize),
        )
    }

    /// Draws a contact, which may have the id or the address of a known one, or both.
    fn draw_contact(&self, rng: &mut SeededRng) -> ContactV4 {
        let mut distance: [u8; 20] = random_bytes(rng);
        let head = (rng.bits() as u16 | 0x8000) >> (rng.magnitude(1, 12) - 1);
        distance[..2].copy_from_slice(&head.to_be_bytes());
        let ip = Ipv4Addr::new(
            *rng.pick(&[10, 20]),
            0,
            rng.range(0, 4) as u8,
            rng.range(1, 30) as u8,
        );
        let address = SocketAddrV4::new(ip, rng.range(1, 3) as u16);
        let new = Contact {
            id: Id::new(xor(self.own, Id::new(distance))),
            address,
        };
        let mut old = Vec::from_iter(
            self.known
                .iter()
                .map(|known| known.contact)
                .chain(self.spares.iter().copied()),
        );
        old.push(new);
        let old = old[rng.magnitude(1, old.len() as u64 + 1).min(old.len() as u64) as usize - 1];
        match rng.range(0, 20) {
            0 => Contact {
                id: self.own,
                ..new
            },
            1 | 2 => Contact { id: old.id, ..new },
            3 => Contact { id: new.id, ..old },
            4..12 => old,
            _ => new,
        }
    }
}

pub fn check(rng: &mut SeededRng) -> Checked {
    let config = Config {
        k: rng.range(1, 5) as usize,
        wide_buckets: rng.chance(0.3),
        per_network: rng.range(1, 4) as usize,
        ..Config::default()
    };
    let own = Id::new(random_bytes(rng));
    let mut now = TICK * rng.range(0, 1_000);
    let mut table = Table::new(own, now);
    let mut model = Model {
        own,
        config,
        known: Vec::new(),
        spares: Vec::new(),
        active: vec![now],
    };
    for _ in 0..STEPS {
        now += TICK * rng.magnitude(1, 2_000);
        let contact = model.draw_contact(rng);
        expect(
            "whether a table has room for an id",
            model.has_room_for(contact.id),
            table.has_room_for(contact.id, &model.config),
        )?;
        model.check_questionable(&table, contact)?;
        if rng.chance(0.3) {
            for _ in 0..rng.range(1, 3) {
                expect(
                    "the replacement for a failed contact",
                    model.failed(contact),
                    table.failed(&contact),
                )?;
            }
        } else {
            let rtt = rng.chance(0.9).then(|| (rng.magnitude(1, 12_000) - 1) * MS);
            let actual = table.record_response(now, contact, rtt, &model.config);
            expect(
                "the effect of a response on a table",
                model.record_response(now, contact, rtt),
                actual,
            )?;
        }
        model.check_trips(&table, contact, rng.range(0, 5) as u32)?;
        model.check_closest(&table, contact, rng)?;
        let boundary = model.known.last().map_or(now, |known| known.responded_at) + QUARTER_HOUR;
        model.check_health(&table, *rng.pick(&[now, boundary, boundary + 1]))?;
        if rng.chance(0.2) {
            model.check_refresh(&mut table, now)?;
        }
    }
    table.check(&model.config);
    Ok(())
}
