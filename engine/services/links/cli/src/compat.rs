//! Deprecated aliases for released names.

use crate::credentials::Credentials;
use holdfast_links::{LinksSection, SiteSection};

impl Credentials {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `configure`")]
    pub fn tell(
        &self,
        site: SiteSection,
        links: &mut LinksSection,
        starts: &[String],
    ) -> Result<(), String> {
        self.configure(site, links, starts)
            .map_err(|error| error.to_string())
    }
}
