//! The REST operations of the crawler.

mod jobs;
mod sitemaps;
mod start;

use holdfast_api::{
    ProblemKind as P, Scope,
    backend::{COMMAND, READ},
    table::Routes,
    typed_paths,
};
pub use jobs::{
    Delete, JobRequest, JobsReply, List, Pages, PagesReply, PagesRequest, Pause, Resume,
    ResumeRequest, Show,
};
pub use sitemaps::{FileReply, FileRequest, SitemapFile, SitemapReply, SitemapRequest, Sitemaps};
pub use start::{Start, StartJob, StartRequest};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "crawl",
    about: "Crawl jobs, their pages and their sitemaps. URLFrontier clients access the frontier over gRPC.",
    paths: typed_paths!("crawl":
        List, StartJob;
        Show, Delete;
        Pause;
        Resume;
        Pages;
        Sitemaps;
        SitemapFile;
    ),
    foreign: sitemaps::PUBLIC,
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

/// The scope required for reads.
pub const READS: Scope = Scope::new("crawl:read");
/// The scope required for writes and for all URLFrontier calls.
pub const WRITES: Scope = Scope::new("crawl:write");
const READ_PROBLEMS: &[&[P]] = &[&[P::NotFound, P::InvalidCursor], READ];
const WRITE_PROBLEMS: &[&[P]] = &[&[P::NotFound, P::WrongStatus], COMMAND, READ];
