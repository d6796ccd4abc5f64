//! The descriptions in the failure messages of the scenario `etcd`.

use holdfast_cluster_scenario::etcd::describe::{brief, event_difference};
use holdfast_etcd::messages::{Event, KeyValue};

fn put(version: i64) -> Event {
    let pair = KeyValue {
        key: "k/4".into(),
        value: "7....".into(),
        version,
        ..KeyValue::default()
    };
    Event {
        kv: Some(pair),
        ..Event::default()
    }
}

#[test]
fn only_fields_that_are_set_are_shown() {
    assert_eq!(
        brief(&put(2)),
        r#"{kv: {key: "k/4", version: 2, value: "7"}}"#
    );
}

#[test]
fn a_difference_names_its_field() {
    assert_eq!(
        event_difference(&[put(2)], &[put(3)]),
        "in [put k/4 at 0], expected kv.version = 2, got 3"
    );
}
