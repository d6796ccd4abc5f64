//! The limits on responses: per source, for the sources that do not fit the table, and in bytes.

use super::{Checked, MS, SECOND, Subject, address, expect};
use holdfast_kademlia::{Config, SWEEP_INTERVAL, krpc::Call, limiter::RateLimits};
use holdfast_sim::draw::SeededRng;

pub fn check(rng: &mut SeededRng) -> Checked {
    check_one_source(rng)?;
    check_many_sources(rng)?;
    check_bytes(rng)
}

fn subject(rates: RateLimits, rng: &mut SeededRng) -> Subject {
    Subject::new(
        Config {
            rates,
            ..Config::default()
        },
        rng,
    )
}

impl Subject {
    /// Sends one ping from each source. Returns the number of responses.
    fn ping(&mut self, sources: impl IntoIterator<Item = u8>) -> usize {
        let responses = sources
            .into_iter()
            .map(|source| self.call(address(source, 1), Call::Ping));
        responses.filter(|response| !response.is_empty()).count()
    }
}

fn check_one_source(rng: &mut SeededRng) -> Checked {
    let rates = RateLimits {
        queries_per_second: *rng.pick(&[1, 2, 5]),
        query_burst: rng.range(1, 5) as u32,
        block: *rng.pick(&[0, 3 * SECOND]),
        sources: 1,
        ..RateLimits::NONE
    };
    let mut subject = subject(rates, rng);
    // A token bucket whose content is measured in the time that it takes to refill.
    let token = SECOND / u64::from(rates.queries_per_second);
    let capacity = token * u64::from(rates.query_burst);
    let mut content = capacity;
    let mut blocked_until = 0;

    for _ in 0..40 {
        let pause = *rng.pick(&[0, 0, 0, token - MS, token, rates.block]);
        subject.now += pause;
        content = capacity.min(content + pause);
        let is_blocked = subject.now < blocked_until;
        let is_served = !is_blocked && content >= token;
        if is_served {
            content -= token;
        } else if !is_blocked && rates.block > 0 {
            (content, blocked_until) = (capacity, subject.now + rates.block);
        }

        // An invalid query counts too, and gets an error.
        let response = if rng.chance(0.2) {
            subject.exchange(
                address(0, 1),
                format!("d1:ad2:id20:{:20}e1:q9:find_node1:t1:t1:y1:qe", "").as_bytes(),
            )
        } else {
            subject.call(address(0, 1), Call::Ping)
        };
        expect(
            &format!("whether a query is served with {rates:?}"),
            is_served,
            !response.is_empty(),
        )?;
    }
    Ok(())
}

fn check_many_sources(rng: &mut SeededRng) -> Checked {
    let tracked = rng.range(1, 5) as u8;
    let rates = RateLimits {
        queries_per_second: 1,
        query_burst: 5,
        sources: tracked.into(),
        others_per_second: 2,
        ..RateLimits::NONE
    };
    let mut subject = subject(rates, rng);
    expect(
        &format!("the responses to 20 sources with {rates:?}"),
        usize::from(tracked) + 2,
        subject.ping(0..20),
    )?;
    expect("the responses to a tracked source", 4, subject.ping([0; 9]))?;

    subject.now += 10 * SECOND + SWEEP_INTERVAL;
    expect(
        "the responses to a new source when the others are idle",
        5,
        subject.ping([30; 9]),
    )
}

fn check_bytes(rng: &mut SeededRng) -> Checked {
    let size = subject(RateLimits::NONE, rng)
        .call(address(0, 1), Call::Ping)
        .len();
    let count = rng.range(1, 6) as usize;
    let rates = RateLimits {
        bytes_per_second: 100,
        byte_burst: (count * size + size / 2) as u32,
        ..RateLimits::NONE
    };
    let mut subject = subject(rates, rng);
    expect(
        &format!("the responses of {size} bytes with {rates:?}"),
        count,
        subject.ping(0..9),
    )?;
    expect(
        "the datagrams for a dropped response",
        0,
        subject.out.count(),
    )
}
