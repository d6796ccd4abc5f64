//! The worker of this crate's scenarios.

use holdfast_etcd_scenario::{Etcd, EtcdFiles};
use holdfast_runtime::catalog::MINIMAL;

holdfast_harness::worker!(&[&Etcd, &EtcdFiles], MINIMAL.services);
