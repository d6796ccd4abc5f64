//! The scenarios of clusters, storage and peer networks. They run on `holdfast-runtime`, and link only the services that
//! they test.

pub mod clocks;
pub mod etcd;
pub mod gnutella;
pub mod groups;
pub mod minority;
pub mod segments;
