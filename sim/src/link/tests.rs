use super::*;

const MS: u64 = 1_000_000;

fn links(change: impl FnOnce(&mut NetworkProfile)) -> Links {
    let mut profile = NetworkProfile::default();
    change(&mut profile);
    Links::new(1, 3, 2, &profile)
}

#[test]
fn delays_match_the_configured_minimum_and_mean() {
    let mut links = links(|_| {});
    let mut sum = 0;
    let count = 20_000;
    for n in 0..count {
        let at = links.transmit(n * 100 * MS, 0, 1, 100).first().unwrap();
        let delay = at - n * 100 * MS;
        assert!(delay >= 300_000);
        sum += delay;
    }
    assert!((490_000..510_000).contains(&(sum / count)));
    assert_eq!(links.transmit(7, 2, 2, 9).times(), [7 + LOOPBACK_NS]);
}

#[test]
fn loss_and_duplication_match_the_configured_rates() {
    let mut links = links(|profile| {
        profile.loss = 0.1;
        profile.duplication = 0.05;
        profile.duplicate_within_ns = 60_000 * MS;
    });
    let mut latest = 0;
    for n in 0..100_000 {
        let sent = n * MS;
        let deliveries = links.transmit(sent, 0, 1, 100);
        assert_eq!(deliveries.times().is_empty(), deliveries.fate == Fate::Lost);
        if let [_, second] = deliveries.times() {
            latest = latest.max(second - sent);
        }
    }
    let counts = links.counts();
    assert!((9_500..10_500).contains(&counts.lost), "{counts:?}");
    assert!((4_200..4_800).contains(&counts.duplicated), "{counts:?}");
    assert!(
        (20_000 * MS..61_000 * MS).contains(&latest),
        "some duplicates come nearly a minute late: {latest}"
    );
}

#[test]
fn packets_are_reordered_only_when_reordering_is_enabled() {
    let inversions = |order| {
        let mut links = links(|profile| profile.order = order);
        let arrivals: Vec<_> = (0..1_000)
            .map(|n| links.transmit(n * 100_000, 0, 1, 100).first().unwrap())
            .collect();
        arrivals
            .windows(2)
            .filter(|pair| pair[1] <= pair[0])
            .count()
    };
    assert_eq!(inversions(PacketOrder::Sent), 0);
    assert!(inversions(PacketOrder::Independent) > 100);
}

#[test]
fn links_have_distinct_delays_and_independent_randomness() {
    let busy = |others: u64| {
        let mut links = links(|profile| {
            profile.variation = 3.0;
            profile.loss = 0.2;
        });
        for _ in 0..others {
            links.transmit(0, 2, 1, 1);
            links.stream_transmit(0, 0, 1, 1);
        }
        (0..50)
            .map(|n| links.transmit(n * MS, 0, 1, 1).first())
            .collect::<Vec<_>>()
    };
    assert_eq!(busy(0), busy(17));
    let links = links(|profile| profile.variation = 3.0);
    let min_delays: std::collections::BTreeSet<_> = (0..3)
        .flat_map(|from| (0..3).map(move |to| (from, to)))
        .map(|(from, to)| links.links[links.link_index(from, to)].delay_min)
        .collect();
    assert_eq!(min_delays.len(), 9, "each direction has its own delay");
    assert!(
        min_delays
            .iter()
            .all(|delay| (99_000..=900_000).contains(delay))
    );
}

#[test]
fn steady_links_have_constant_latency_and_no_random_loss() {
    let mut links = links(|profile| {
        profile.variation = 3.0;
        profile.loss = 0.5;
        profile.duplication = 0.5;
        profile.order = PacketOrder::Independent;
        profile.bytes_per_second = Some(1_000);
    });
    links.steady(4, 7 * MS);
    for n in 0..100 {
        assert_eq!(links.transmit(n, 0, 4, 900).times(), [n + 7 * MS]);
        let delivered = StreamVerdict::Deliver(n + 7 * MS);
        assert_eq!(links.stream_transmit(n, 4, 2, 900), delivered);
    }
    let lost = (0..100).filter(|n| links.transmit(*n, 0, 1, 1).first().is_none());
    assert!(lost.count() > 20, "other links are as they were");
    let endpoints = vec![0];
    links.disturb(1, Disturbance::Isolate { endpoints });
    assert_eq!(links.transmit(0, 0, 4, 1).fate, Fate::Blocked);
    links.calm();
    assert_eq!(links.transmit(200, 0, 4, 1).times(), [200 + 7 * MS]);
}

fn open(links: &Links) -> Vec<(u32, u32)> {
    let all = (0..5).flat_map(|from| (0..5).map(move |to| (from, to)));
    all.filter(|&(from, to)| from < to && !links.blocked(from, to))
        .collect()
}

#[test]
fn partitions_do_not_affect_unlisted_clients() {
    let mut links = links(|_| {});
    let side = vec![0, 3];
    links.disturb(1, Disturbance::Partition { side });
    assert_eq!(
        open(&links),
        [(0, 3), (0, 4), (1, 2), (1, 4), (2, 4), (3, 4)],
        "client 4 reaches everybody, client 3 is with node 0"
    );
    assert_eq!(links.transmit(0, 0, 1, 1).fate, Fate::Blocked);
    assert_eq!(links.stream_transmit(0, 1, 0, 1), StreamVerdict::Blocked);
    assert_eq!(links.counts().blocked, 2);
}

#[test]
fn a_bridge_reaches_both_sides() {
    let mut links = links(|_| {});
    let side = vec![0];
    let bridge = 1;
    links.disturb(1, Disturbance::Bridge { side, bridge });
    assert!(links.blocked(0, 2) && links.blocked(2, 0));
    assert!(!links.blocked(0, 1) && !links.blocked(1, 2));
}

#[test]
fn overlapping_faults_compose_and_heal_one_by_one() {
    let mut links = links(|_| {});
    let side = vec![0];
    links.disturb(1, Disturbance::Partition { side });
    let from = vec![0];
    let to = vec![1];
    links.disturb(2, Disturbance::OneWay { from, to });
    links.disturb(3, Disturbance::Isolate { endpoints: vec![2] });
    links.heal(1);
    assert!(links.blocked(0, 1), "still one-way");
    assert!(!links.blocked(1, 0));
    assert!(links.blocked(0, 2) && links.blocked(2, 4));
    links.heal(1);
    links.heal(3);
    links.heal(2);
    assert_eq!(open(&links).len(), 10);
}

#[test]
fn delayed_packets_arrive_after_the_hold_ends() {
    let mut links = links(|profile| profile.order = PacketOrder::Independent);
    let from = vec![0];
    let to = vec![1, 2];
    let until = 1_000 * MS;
    links.disturb(1, Disturbance::Hold { from, to, until });
    let first = links.transmit(5, 0, 1, 1).first().unwrap();
    assert!((until..until + 10 * MS).contains(&first));
    assert!(links.transmit(5, 1, 0, 1).first().unwrap() < 10 * MS);
    let StreamVerdict::Deliver(at) = links.stream_transmit(5, 0, 2, 1) else {
        panic!("a hold does not block");
    };
    assert!((until..until + 10 * MS).contains(&at));
    assert_eq!(links.counts().delayed, 2);
    links.heal(1);
    assert!(links.transmit(6, 0, 1, 1).first().unwrap() < 10 * MS);
}

#[test]
fn loss_rates_compound_and_calm_stops_packet_loss() {
    let mut links = links(|profile| {
        profile.loss = 0.5;
        profile.duplication = 1.0;
    });
    let probability = 0.5;
    let from = vec![0];
    let to = vec![1];
    links.disturb(
        9,
        Disturbance::Loss {
            from,
            to,
            probability,
        },
    );
    for _ in 0..10_000 {
        links.transmit(0, 0, 1, 1);
    }
    assert!((7_300..7_700).contains(&links.counts().lost));
    links.calm();
    for _ in 0..1_000 {
        assert_eq!(links.transmit(0, 0, 1, 1).times().len(), 1);
    }
}

#[test]
fn streams_preserve_order_despite_packet_loss() {
    let mut links = links(|profile| {
        profile.loss = 0.3;
        profile.order = PacketOrder::Independent;
    });
    let mut last = 0;
    for n in 0..1_000 {
        match links.stream_transmit(n * MS, 0, 1, 100) {
            StreamVerdict::Deliver(at) => {
                assert!(at >= last && at > n * MS);
                last = at;
            }
            StreamVerdict::Blocked => panic!("nothing blocks"),
        }
    }
    assert!((300..600).contains(&links.counts().lost));
}

#[test]
fn bandwidth_limited_link_queues_and_then_drops_packets() {
    let mut links = links(|profile| {
        profile.bytes_per_second = Some(1_000_000);
        profile.delay_tail_ns = 0;
    });
    assert_eq!(links.transmit(0, 0, 1, 1_000).times(), [MS + 300_000]);
    assert_eq!(links.transmit(0, 0, 1, 1_000).times(), [2 * MS + 300_000]);
    for _ in 0..1_000 {
        links.transmit(0, 0, 1, 1_000);
    }
    let counts = links.counts();
    assert_eq!(counts.overflowed, 1_002 - 501, "half a second is queued");
    assert_eq!(links.transmit(10_000 * MS, 0, 1, 1_000).fate, Fate::Arrives);
}

#[test]
#[should_panic(expected = "no endpoint 5")]
fn fault_on_an_unknown_endpoint_panics() {
    links(|_| {}).disturb(1, Disturbance::Isolate { endpoints: vec![5] });
}
