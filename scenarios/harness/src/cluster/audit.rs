//! The checks that the audit trail has the operator's changes, and names what each change has concerned.

use super::{Cluster, operator::Operator};
use holdfast_replica::Consistency;
use holdfast_sim::{check::Violation, full::World};

/// The operations that record no resource. The trail is replicated state, so fixing them needs a new data version.
const WITHOUT_RESOURCE: [&str; 1] = ["payoutsDismiss"];

/// The faults that can keep a node from storing a pending entry, or that discard it.
const LOSSY_FAULTS: [&str; 7] = [
    "failing_disk",
    "write_error",
    "full_disk",
    "sync_error",
    "slow_disk",
    "slow_node",
    "corrupt",
];

/// Checks that each acknowledged leadership transfer is recorded, although its node may have crashed meanwhile.
pub(super) async fn check_transfers(
    operator: &Operator,
    acknowledged: u32,
) -> Result<(), Violation> {
    let world = &operator.world;
    let faults = world.counts().faults;
    if acknowledged == 0
        || LOSSY_FAULTS.iter().any(|kind| faults.contains_key(kind))
        || operator.nodes().any(|node| world.disk_losses(node) > 0)
    {
        return Ok(());
    }

    let recorded = || async {
        let tables = operator.cluster.tables(0).ok_or("node-1 is not running")?;
        let read = tables.read(Consistency::Stale, |reader| {
            let sql = "SELECT count(*) FILTER (WHERE operation = 'transferLeadership'), ifnull(min(id), 1) > 1 FROM audit";
            reader.one(sql, [], |row| Ok((row.get::<_, u32>(0)?, row.get::<_, bool>(1)?)))
        });
        match read.await.map_err(|error| error.to_string())? {
            (count, is_truncated) if count >= acknowledged || is_truncated => Ok(()),
            (count, _) => Err(format!("it has {count} of {acknowledged}")),
        }
    };
    operator
        .retry("find all leadership transfers in the audit trail", recorded)
        .await
}

/// Checks the trail of the first node that can read it. An operation of `service` whose path names a resource must have
/// recorded one, except when it was repeated.
pub async fn check_audit_trail(world: &World, service: &str) -> Result<(), Violation> {
    let mut anonymous = None;
    for node in 0..world.plan().nodes {
        let Some(tables) = world.shared::<Cluster>().tables(node) else {
            continue;
        };
        let read = tables.read(Consistency::Stale, |reader| {
            let sql = "SELECT operation FROM audit WHERE outcome = 'done' GROUP BY operation HAVING max(resource) = ''";
            reader.all(sql, [], |row| row.get::<_, String>(0))
        });
        anonymous = read.await.ok();
        if anonymous.is_some() {
            break;
        }
    }
    let unreadable = || Violation::new("audit", "no node can read the audit trail");
    let mut anonymous = anonymous.ok_or_else(unreadable)?;
    anonymous.retain(|id| !WITHOUT_RESOURCE.contains(&id.as_str()));

    let catalog = world.shared::<Cluster>().catalog();
    let services = catalog
        .services
        .iter()
        .filter(|offered| offered.name == service);
    let paths = services.flat_map(|service| service.all_paths());
    let mut operations = paths
        .filter(|path| path.template.contains('{'))
        .flat_map(|path| path.operations);
    match operations.find(|operation| anonymous.iter().any(|id| id == operation.id)) {
        Some(operation) => Err(Violation::new(
            "audit",
            format!("the audit trail has {} without a resource", operation.id),
        )),
        None => Ok(()),
    }
}
