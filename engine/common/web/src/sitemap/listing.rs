//! One page's entry in a sitemap.

use serde::{Deserialize, Serialize};

/// A page in a sitemap that is being written.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Listing {
    /// Its URL, or a path on the site.
    #[serde(alias = "loc")]
    pub url: String,
    /// The last modification time, in a format that [`w3c_date`](super::w3c_date) accepts.
    pub lastmod: Option<String>,
    /// The change frequency.
    pub changefreq: Option<Frequency>,
    /// The priority within the site, from 0 to 1.
    pub priority: Option<f64>,
    /// The URLs of its images.
    pub images: Vec<String>,
    /// Its videos.
    pub videos: Vec<Video>,
    /// Set if it is a news article.
    pub news: Option<News>,
    /// All language versions of the page, including itself.
    pub alternates: Vec<Alternate>,
}

/// The values of `changefreq`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the words of sitemaps.org say it all")]
pub enum Frequency {
    Always,
    Hourly,
    Daily,
    Weekly,
    Monthly,
    Yearly,
    Never,
}

impl Frequency {
    pub(super) const NAMES: [&str; 7] = [
        "always", "hourly", "daily", "weekly", "monthly", "yearly", "never",
    ];

    /// Returns the closest frequency for a page that changes every `seconds` seconds.
    pub fn of(seconds: u64) -> Frequency {
        match seconds / 3600 {
            ..5 => Frequency::Hourly,
            5..64 => Frequency::Daily,
            64..348 => Frequency::Weekly,
            348..2512 => Frequency::Monthly,
            _ => Frequency::Yearly,
        }
    }

    pub(super) fn name(self) -> &'static str {
        Frequency::NAMES[self as usize]
    }
}

/// A page in one language.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Alternate {
    /// The language, such as `de-AT` or `x-default`.
    #[serde(alias = "hreflang", alias = "lang")]
    pub language: String,
    /// The URL of the page.
    #[serde(alias = "href")]
    pub url: String,
}

/// A video on a page. It needs `content` or `player`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Video {
    /// The URL of its thumbnail.
    #[serde(alias = "thumbnail_loc")]
    pub thumbnail: String,
    /// Its title.
    pub title: String,
    /// Its description.
    pub description: String,
    /// The URL of its file.
    #[serde(alias = "content_loc")]
    pub content: Option<String>,
    /// The URL of its player.
    #[serde(alias = "player_loc")]
    pub player: Option<String>,
    /// Its length in seconds.
    pub duration: Option<u32>,
}

/// A news article.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct News {
    /// The name of the publication.
    pub publication: String,
    /// The language. The region is omitted, except for Chinese.
    pub language: String,
    /// The time of publication.
    #[serde(alias = "publication_date")]
    pub published: String,
    /// The article's title.
    pub title: String,
}
