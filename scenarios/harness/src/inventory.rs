//! Everything that the scenarios could exercise, against which a run's coverage is measured.

use crate::events::point_names;
use holdfast_api::table::Routes;
use holdfast_record::coverage::Inventory;

/// The kinds of fault and operator action, under the names by which records count them.
const FAULTS: [&str; 47] = [
    "ambush",
    "backup",
    "bit_flip",
    "bridge",
    "chain",
    "clock_drift",
    "clock_step",
    "cut_candidates",
    "delay",
    "diverge",
    "failing_disk",
    "full_disk",
    "hold",
    "injected_error",
    "isolate",
    "kill",
    "late_news",
    "lose_disk",
    "loss",
    "lost_write",
    "misdirected_write",
    "missing_directory",
    "nearly_full_disk",
    "one_way",
    "packet_duplicated",
    "packet_held",
    "packet_lost",
    "partial_message",
    "partition",
    "pause",
    "power_cut",
    "read_error",
    "replace_member",
    "restart",
    "restore",
    "rollback",
    "slow_disk",
    "slow_node",
    "slow_tasks",
    "stall_group",
    "sync_error",
    "transfer_leadership",
    "trigger",
    "unreachable_report",
    "upgrade",
    "write_error",
    "zeroed_page",
];

/// Returns the HTTP operations of `services`, the kinds of fault, and the engine's fault points.
pub fn inventory(services: &[&Routes]) -> Inventory {
    let paths = services.iter().flat_map(|service| service.all_paths());
    let operations = paths.flat_map(|path| path.operations);

    Inventory {
        operations: operations
            .map(|operation| operation.id.to_owned())
            .collect(),
        faults: FAULTS.map(str::to_owned).into(),
        points: point_names().map(str::to_owned).collect(),
        ..Inventory::default()
    }
}
