//! The temporary copies that a backup makes of the tables.

use super::TABLES;
use crate::{data_dir::replica_of, maintenance::Maintenance};
use std::path::PathBuf;

/// Returns the path for a temporary copy of a part. Only tables are copied. Files ending in `.tmp` are removed at
/// startup.
pub(super) fn temp_path_of(node: &Maintenance, part: &str) -> PathBuf {
    replica_of(&node.data).join(format!("backup-{part}.tmp"))
}

/// Removes the temporary copies of tables.
pub(super) async fn clean_up(node: &Maintenance) {
    for part in [TABLES].into_iter().chain(node.catalog.table_groups()) {
        let path = temp_path_of(node, part);
        // If removal fails, the next backup reports it.
        let _ = node.host.blocking(move |disk| disk.remove(&path)).await;
    }
}
