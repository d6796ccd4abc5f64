//! Integration tests of the host on tokio.

mod supervisor;
mod tokio_conformance;
mod tokio_disk;
