//! Finds the pages for a sitemap in directories, web archives and lists.

use super::{SitemapBuilder, in_file};
use crate::{Stopped, warc};
use holdfast_api::rfc3339;
use holdfast_cli::os::files::{files_within, is_directory, modified, open_input, read_input};
use holdfast_host::UnixTime;
use holdfast_web::{
    Robots,
    header::RobotsMeta,
    page::{Options, read_with_content},
    robots::ProductToken,
    sitemap::{Facts, Omission, Survey, read_list, w3c_date},
    urls::canonical,
    warc::Record,
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use url::Url;

/// The maximum size of an HTML file, in bytes.
const PAGE_BYTES: u64 = 128 << 20;

/// The input files and directories that provide the pages.
pub(super) struct Source {
    pub paths: Vec<PathBuf>,
    pub clean_urls: bool,
    pub mtime: bool,
    pub news: Option<String>,
}

/// The pages whose content is known, keyed by URL.
#[derive(Default)]
struct Site {
    pages: BTreeMap<String, Facts>,
    /// Alternative URLs that links may use for the pages.
    aliases: BTreeMap<String, String>,
    /// The pages that the directory's robots.txt disallows.
    forbidden: Vec<String>,
    /// The last status of each URL in the archives.
    statuses: BTreeMap<String, u16>,
}

pub(super) fn is_archive(path: &Path) -> bool {
    let name = path.to_string_lossy().to_ascii_lowercase();
    name.ends_with(".warc") || name.ends_with(".warc.gz")
}

fn is_html(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    ["html", "htm", "xhtml"]
        .iter()
        .any(|html| ending.eq_ignore_ascii_case(html))
}

fn facts(bytes: &[u8], content_type: Option<&str>, url: &Url) -> Facts {
    Facts::of(
        &read_with_content(bytes, content_type, url, &Options::default()),
        bytes,
        url,
        &[],
    )
}

impl Source {
    /// Adds the pages to a sitemap. Returns the last status of each URL in the archives.
    pub fn read(&self, builder: &mut SitemapBuilder) -> Result<BTreeMap<String, u16>, Stopped> {
        let mut site = Site::default();
        for path in &self.paths {
            let name = path.to_string_lossy().to_ascii_lowercase();
            if is_directory(path) {
                let usage = || {
                    Stopped::Usage(
                        "a directory source requires the URL where it is published: --site https://example.com/"
                            .to_owned(),
                    )
                };
                self.directory(path, builder.site.as_ref().ok_or_else(usage)?, &mut site)?;
            } else if is_archive(path) {
                warc::read(path, |record| {
                    site.archived(&record, &mut builder.site);
                    Ok(())
                })?;
            } else {
                let read = open_input(path).and_then(|mut input| {
                    if name.ends_with(".gz") {
                        read_list(
                            &name,
                            &mut flate2::read::MultiGzDecoder::new(input),
                            &mut |page| builder.add(Ok(page)),
                        )
                    } else {
                        read_list(&name, &mut input, &mut |page| builder.add(Ok(page)))
                    }
                });
                read.map_err(in_file(path))?;
            }
        }
        for url in site.forbidden {
            builder.add(Err((Omission::Forbidden, url)))?;
        }
        let mut survey = Survey::default();
        site.aliases
            .iter()
            .for_each(|(alias, url)| survey.alias(alias, url));
        site.pages
            .iter()
            .for_each(|(url, facts)| survey.see(url, facts));
        let ranked = survey.rank(self.news.clone());
        for (url, facts) in site.pages {
            builder.add(
                ranked
                    .listing(url.clone(), facts)
                    .map_err(|reason| (reason, url)),
            )?;
        }
        Ok(site.statuses)
    }

    fn directory(&self, directory: &Path, base: &Url, site: &mut Site) -> Result<(), Stopped> {
        // robots.txt applies only at the root of a host.
        let file = read_input(&directory.join("robots.txt"), PAGE_BYTES)
            .ok()
            .filter(|_| base.path() == "/");
        let robots = Robots::parse(
            &file.unwrap_or_default(),
            &ProductToken::new("holdfast").expect("a token"),
        );
        for path in files_within(directory)
            .map_err(in_file(directory))?
            .iter()
            .filter(|path| is_html(path))
        {
            let within = path.strip_prefix(directory).unwrap_or(path);
            if ["404.html", "404/index.html", "500.html", "50x.html"]
                .iter()
                .any(|error| within == *error)
            {
                continue;
            }
            let mut url = base.clone();
            let usage = |()| Stopped::Usage(format!("--site: {base} is not an http or https URL"));
            url.path_segments_mut()
                .map_err(usage)?
                .pop_if_empty()
                .extend(within.iter().map(|name| name.to_string_lossy()));
            let mut facts = facts(
                &read_input(path, PAGE_BYTES).map_err(in_file(path))?,
                None,
                &url,
            );
            let time = modified(path)
                .filter(|_| self.mtime)
                .map(|seconds| UnixTime::from_nanos(seconds.saturating_mul(1_000_000_000)));
            facts.modified = facts.modified.or(time.map(rfc3339));
            // All URLs under which servers may serve the file; the first is the default.
            let file = canonical(&url, &[]);
            let stem = file
                .rsplit_once('.')
                .map_or(file.as_str(), |(stem, _)| stem);
            let mut names = match stem.strip_suffix("/index") {
                Some(directory) => {
                    vec![format!("{directory}/"), directory.to_owned(), file.clone()]
                }
                None if self.clean_urls => vec![stem.to_owned(), file.clone()],
                None => vec![file.clone(), stem.to_owned(), format!("{stem}/")],
            };
            let preferred = facts
                .canonical
                .take_if(|named| names.contains(named))
                .unwrap_or_else(|| names[0].clone());
            names.retain(|name| *name != preferred);
            site.aliases
                .extend(names.into_iter().map(|alias| (alias, preferred.clone())));
            if Url::parse(&preferred).is_ok_and(|preferred| robots.allows(preferred.path())) {
                drop(site.pages.insert(preferred, facts))
            } else {
                site.forbidden.push(preferred)
            }
        }
        Ok(())
    }
}

impl Site {
    /// Records an archived response, replacing any earlier one for its URL. If the site is not known yet, the first
    /// page determines it.
    fn archived(&mut self, record: &Record, site: &mut Option<Url>) -> Option<()> {
        let message = record.message().filter(|_| record.kind() == "response")?;
        let url = Url::parse(record.target()?).ok()?;
        let name = canonical(&url, &[]);
        let media = message.header("Content-Type").unwrap_or_default();
        self.statuses.insert(name.clone(), message.status?);
        let mut found = match message.status? {
            200 if url.path() == "/robots.txt" || url.path().ends_with(".xml") => return None,
            200 if media.contains("html") => facts(&warc::body(&message).ok()?, Some(media), &url),
            200 => Facts::of_document(media, false)?,
            301..=303 | 307 | 308 => Facts::of_redirect(&canonical(
                &url.join(message.header("Location")?).ok()?,
                &[],
            )),
            404 | 410 => return self.pages.remove(&name).map(drop),
            _ => return None,
        };
        let mut robots = RobotsMeta::default();
        robots.add_header(
            message.header("X-Robots-Tag").unwrap_or_default(),
            "holdfast",
        );
        found.noindex |= robots.noindex;
        found.modified = found
            .modified
            .or_else(|| w3c_date(message.header("Last-Modified")?));
        if site.is_none() && !found.is_redirect {
            *site = url.join("/").ok();
        }
        self.pages.insert(name, found).map(drop)
    }
}
