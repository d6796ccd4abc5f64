//! The measurements and the large check, on networks that take seconds.

use holdfast_cluster_scenario::gnutella::{
    compare::{Stage, WAYS},
    hour, trial,
};

#[test]
fn all_strategies_find_files_and_optimized_ones_send_fewer_queries() {
    let mut stage = Stage::new(1, 600, 60);
    WAYS.into_iter().for_each(|strategy| stage.ask(strategy));
    stage.ask_dht();
    let comparison = stage.finish();
    let [flooding, dynamic, routed, both, dht] =
        [0, 1, 2, 3, 4].map(|strategy| comparison.figures(&comparison.ways[strategy], |_| true));
    // A flood crosses each link to a leaf once, and most others in both directions.
    assert!(
        (1.0..2.0).contains(&(flooding.queries / comparison.links as f64)),
        "{flooding:?}"
    );
    assert!(
        [flooding, dynamic, routed, both]
            .iter()
            .all(|strategy| strategy.satisfied == 1.0)
            && dht.satisfied > 0.8,
        "{both:?} {dht:?}"
    );
    assert!(
        dynamic.queries.max(routed.queries) < flooding.queries
            && both.queries < dynamic.queries.min(routed.queries)
    );
    let maintenance: Vec<f64> = comparison
        .ways
        .iter()
        .map(|strategy| strategy.maintenance)
        .collect();
    assert!(
        maintenance[0] == 0.0 && 0.0 < maintenance[3] && maintenance[3] < maintenance[4],
        "{maintenance:?}"
    );
}

#[test]
fn a_busy_network_responds_and_is_deterministic() {
    let [first, again] = [(); 2].map(|()| hour::run(1, 500, 20));
    assert_eq!((first.hash, first.messages), (again.hash, again.messages));
    assert!(
        first.departed > 100 && first.answerable > 10 && first.satisfied + 1 >= first.answerable,
        "{first:?}"
    );
}

#[test]
fn a_network_with_the_default_settings_withstands_all_adversaries() {
    let tried = trial::run(1, Some(1_500));
    assert_eq!(tried.broken, None);
    assert!(
        tried.marks["flooder-closed"] > 0 && tried.marks["garbage-closed"] > 0,
        "{tried:?}"
    );
}
