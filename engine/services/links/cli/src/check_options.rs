use crate::credentials::{Credentials, CredentialsError};
use clap::Args;
use holdfast_links::{LinksSection, SiteSection};

/// Options for filtering links and authenticating to the checked site.
#[derive(Debug, Args)]
pub struct CheckOptions {
    /// Skip links to URLs that match this regular expression; may be repeated
    #[arg(long, value_name = "REGEX")]
    exclude: Vec<String>,
    /// Check links to URLs that match this even if --exclude matches; without --exclude, check only these
    #[arg(long, value_name = "REGEX")]
    include: Vec<String>,
    /// Treat these statuses as success, such as 403 or 500-599,999
    #[arg(long, value_name = "STATUS")]
    accept: Vec<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Ignore the checked site's robots.txt and its crawl delay; use only on your own site
    #[arg(long)]
    ignore_robots: bool,
}

impl CheckOptions {
    /// Writes these options into the checker's configuration, for the origins of `starts`.
    ///
    /// # Errors
    /// Fails if an option is not a valid header.
    pub fn configure(
        &self,
        links: &mut LinksSection,
        starts: &[String],
    ) -> Result<(), CredentialsError> {
        links.exclude.clone_from(&self.exclude);
        links.include.clone_from(&self.include);
        links.accept.clone_from(&self.accept);
        let site = SiteSection {
            ignore_robots: self.ignore_robots,
            ..SiteSection::default()
        };
        self.credentials.configure(site, links, starts)
    }
}
