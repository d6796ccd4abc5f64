//! Three nodes.
#![allow(clippy::disallowed_methods)]

use crate::{rows, settings};
use holdfast_fixtures::Engine;

#[test]
fn node_recovers_tables_after_losing_its_disk_or_a_file() {
    let small = [
        "raft.snapshot_entries=8".to_owned(),
        "columns.part_bytes=1MiB".to_owned(),
    ];
    let Some(mut nodes) = Engine::cluster_with("columns-cluster", 3, |_| settings(&small)) else {
        return;
    };
    nodes[0].out(&["sql", "create table t order by n as select g as id, g % 100 as n from generate_series(1, 200000) g"]);
    for id in 1..=80 {
        nodes[id % 3].out(&["sql", &format!("update t set n = n + 1 where id = {id}")]);
    }
    let totals = "select count(*), sum(n), (select sum(n) from t version as of 10) from t";
    nodes[2].kill();
    nodes[2].restart_empty();
    assert_eq!(rows(&nodes[2], totals), "200000,9900080,9900010");

    nodes[1].kill();
    let files = std::fs::read_dir(nodes[1].data_dir().join("groups/columns/tables"))
        .expect("it has tables");
    let largest = files
        .map(|file| file.expect("it is listed").path())
        .max_by_key(|path| path.metadata().expect("it is there").len())
        .expect("there are files");
    std::fs::remove_file(largest).expect("it is removed");
    nodes[1].restart();
    assert_eq!(rows(&nodes[1], totals), "200000,9900080,9900010");
}
