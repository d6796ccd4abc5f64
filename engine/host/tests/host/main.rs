//! Integration tests of the host on tokio.

mod tokio_conformance;
mod tokio_disk;
