//! Selects the pages of a site for its sitemap, and computes their priorities.

use super::{Facts, Listing, News, Omission, date::day_number, url_hash};
use rustc_hash::FxHashMap;

/// The maximum number of links used for PageRank. Each takes eight bytes.
const LINKS: usize = 20_000_000;
/// Rounds of the power iteration.
const ROUNDS: usize = 24;
/// The base rank of every page. Integer arithmetic gives the same ranks on every machine.
const UNIT: u64 = 1 << 20;
/// The damping factor: the percentage of its rank that a page passes on.
const DAMPING: u64 = 85;
/// Articles published up to this many days before the newest one are listed as news.
const NEWS_DAYS: u32 = 2;

/// The first of two passes over the pages of a site.
#[derive(Debug, Default)]
pub struct Survey {
    /// The index of each page, by URL hash.
    indexes: FxHashMap<u64, u32>,
    aliases: FxHashMap<u64, u64>,
    /// The concatenated links of all pages, and the end offset for each page.
    links: Vec<u64>,
    ends: Vec<u32>,
    /// For each content digest, the length and hash of its shortest URL.
    originals: FxHashMap<u64, (usize, u64)>,
    /// The shortest URL of the whole site: its home page, which not every site links back to.
    home: Option<(usize, u64)>,
    newest_article: u32,
}

/// The second pass: turns pages into listings.
#[derive(Debug)]
pub struct Ranked {
    survey: Survey,
    ranks: Vec<u64>,
    highest: u64,
    publication: Option<String>,
}

fn omission(facts: &Facts) -> Option<Omission> {
    match facts {
        Facts {
            is_redirect: true, ..
        } => Some(Omission::Redirect),
        Facts { noindex: true, .. } => Some(Omission::Noindex),
        Facts {
            canonical: Some(_), ..
        } => Some(Omission::NotCanonical),
        _ => None,
    }
}

impl Survey {
    /// Records that links to `alias` refer to the page at `url`.
    pub fn alias(&mut self, alias: &str, url: &str) {
        self.aliases.insert(url_hash(alias), url_hash(url));
    }

    /// Records a page or a redirect.
    pub fn see(&mut self, url: &str, facts: &Facts) {
        let hash = url_hash(url);
        self.indexes.insert(hash, self.ends.len() as u32);
        if self.links.len() < LINKS {
            match &facts.canonical {
                Some(canonical) => self.links.push(url_hash(canonical)),
                None => self.links.extend(&facts.links),
            }
        }
        self.ends.push(self.links.len() as u32);
        if omission(facts).is_none() && facts.digest != 0 {
            let original = self
                .originals
                .entry(facts.digest)
                .or_insert((url.len(), hash));
            *original = (url.len(), hash).min(*original);
            self.home = self.home.into_iter().chain([*original]).min();
        }
        let day = facts.published.as_deref().map_or(0, day_number);
        self.newest_article = self.newest_article.max(day);
    }

    /// Computes the PageRank of all pages. If `publication` is given, the latest articles are listed as news.
    pub fn rank(mut self, publication: Option<String>) -> Ranked {
        let mut links = std::mem::take(&mut self.links);
        let mut from = 0;
        let mut retained = 0;
        for end in &mut self.ends {
            for at in from..*end as usize {
                let aliased = || self.indexes.get(self.aliases.get(&links[at])?);
                if let Some(index) = self.indexes.get(&links[at]).or_else(aliased) {
                    links[retained] = u64::from(*index);
                    retained += 1;
                }
            }
            from = *end as usize;
            *end = retained as u32;
        }
        let mut ranks = vec![UNIT; self.ends.len()];
        for _ in 0..ROUNDS {
            let mut next = vec![UNIT; ranks.len()];
            let mut from = 0;
            for (rank, end) in ranks.iter().zip(&self.ends) {
                let targets = &links[from..*end as usize];
                let share = rank * DAMPING / 100 / targets.len().max(1) as u64;
                targets.iter().for_each(|to| next[*to as usize] += share);
                from = *end as usize;
            }
            ranks = next;
        }
        Ranked {
            highest: ranks.iter().copied().max().unwrap_or(UNIT),
            survey: self,
            ranks,
            publication,
        }
    }
}

impl Ranked {
    /// Returns the PageRank of a page: 1 if no page links to it.
    pub fn page_rank(&self, url: &str) -> f64 {
        let index = self.survey.indexes.get(&url_hash(url));
        index.map_or(UNIT, |index| self.ranks[*index as usize]) as f64 / UNIT as f64
    }

    /// Returns the listing of a page, without `changefreq`, or the reason why it is omitted.
    pub fn listing(&self, url: String, facts: Facts) -> Result<Listing, Omission> {
        let hash = url_hash(&url);
        omission(&facts).map_or(Ok(()), Err)?;
        let original = self.survey.originals.get(&facts.digest);
        if original.is_some_and(|(_, original)| *original != hash) {
            return Err(Omission::Duplicate);
        }
        let index = self.survey.indexes.get(&hash);
        let rank = match self.survey.home {
            Some((_, home)) if home == hash && url.ends_with('/') => self.highest,
            _ => index.map_or(UNIT, |index| self.ranks[*index as usize]),
        };
        Ok(Listing {
            url,
            news: self.article(&facts),
            lastmod: facts.modified,
            changefreq: None,
            priority: Some(self.priority(rank)),
            images: facts.images,
            videos: facts.videos,
            alternates: facts.alternates,
        })
    }

    /// Returns the priority for a rank. Ranks span orders of magnitude, so the scale is logarithmic: 0.1 for a page
    /// without inbound links, 1.0 for the highest rank.
    fn priority(&self, rank: u64) -> f64 {
        // Four times the base-2 logarithm.
        let steps = |rank: u64| u128::from(rank * 16 / UNIT).saturating_pow(4).ilog2() - 16;
        match steps(self.highest) {
            0 => 0.5,
            max => f64::from(1 + (9 * steps(rank) + max / 2) / max) / 10.0,
        }
    }

    fn article(&self, facts: &Facts) -> Option<News> {
        let published = facts.published.clone()?;
        (day_number(&published) + NEWS_DAYS >= self.survey.newest_article).then_some(News {
            publication: self.publication.clone()?,
            language: facts.language.clone()?,
            title: facts.title.clone()?,
            published,
        })
    }
}
