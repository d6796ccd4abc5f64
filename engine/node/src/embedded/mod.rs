//! Services embedded in another program, with a data directory and a replica but no client port.

#[cfg(feature = "crawl")]
mod crawl;
mod links;

#[cfg(feature = "crawl")]
pub use crawl::LoneCrawler;
pub use links::Embedded;

use crate::config::EngineConfig;
use holdfast_cluster::{bootstrap, data_dir::DataDir};
use holdfast_host::Host;
use holdfast_runtime::LaunchFailure;

/// Validates a configuration and locks its data directory.
async fn open_data_dir(host: &Host, config: &EngineConfig) -> Result<DataDir, LaunchFailure> {
    config.validate()?;
    Ok(bootstrap::open_embedded(host, &config.base()).await?)
}
