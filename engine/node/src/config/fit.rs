//! Lowers the services' default sizes on a small machine. Together with the runtime's fractions, these keep caches and
//! buffers within a quarter of the memory, and the Raft logs and one merge within the disk reserve.

use super::EngineConfig;
use holdfast_api::budget::Capacity;

impl EngineConfig {
    #[allow(unused_variables, reason = "some builds have none of these services")]
    pub(crate) fn fit(&mut self, capacity: Capacity) {
        let defaults = EngineConfig::default();
        macro_rules! fit {
            ($($($feature:literal =>)? $section:ident.$key:ident: $of_memory:literal, $of_disk:literal;)+) => {$(
                $(#[cfg(feature = $feature)])?
                capacity.fit(&mut self.$section.$key, defaults.$section.$key, ($of_memory, $of_disk));
            )+};
        }

        // Each size with its divisors of the memory and the disk.
        fit! {
            "search" => search.cache_bytes: 32, 0;
            "search" => search.buffer_bytes: 128, 0;
            "search" => search.bulk_bytes: 64, 0;
            "columns" => columns.upload_bytes: 0, 8;
            "crawl" => crawl.cache_bytes: 128, 0;
            "models" => models.file_bytes: 16, 0;
            "models" => models.loaded_bytes: 2, 0;
            "models" => models.request_bytes: 64, 0;
            "payouts" => payouts.upload_bytes: 64, 0;
            "experiments" => experiments.upload_bytes: 64, 0;
        }

        // A query must have room for two parts, whichever of the two sizes is configured.
        #[cfg(feature = "columns")]
        {
            let part_bytes = self.columns.part_bytes;
            fit! {
                columns.part_bytes: 64, 32;
                columns.query_bytes: 8, 0;
            }
            if self.columns.query_bytes < 2 * self.columns.part_bytes {
                self.columns.query_bytes = 2 * part_bytes;
            }
        }
    }
}
