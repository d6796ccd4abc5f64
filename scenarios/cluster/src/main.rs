//! The worker of this crate's scenarios.

use holdfast_cluster::Catalog;
use holdfast_cluster_scenario::{
    clocks::Clocks,
    etcd::{Etcd, EtcdFiles},
    gnutella::Gnutella,
    groups::Groups,
    minority::FaultyMinority,
    segments::SegmentFiles,
};
use holdfast_runtime::catalog;

/// The services of all these scenarios.
static CATALOG: Catalog = catalog![
    holdfast_clocks::api::MANIFEST,
    holdfast_ledger_service::MANIFEST,
    holdfast_documents::api::MANIFEST
];

holdfast_harness::worker!(
    &[
        &Groups,
        &FaultyMinority,
        &SegmentFiles,
        &Etcd,
        &EtcdFiles,
        &Clocks,
        &Gnutella
    ],
    CATALOG.services
);
