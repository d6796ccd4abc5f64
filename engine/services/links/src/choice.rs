use crate::report::PathMap;
use holdfast_http::Origin;
use regex_lite::Regex;
use std::{collections::BTreeSet, ops::RangeInclusive};
use thiserror::Error;

/// Checker settings that apply to all jobs: the URLs to skip and the statuses that count as success.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    /// URLs to skip. Start pages are always checked.
    pub exclude: Vec<Regex>,
    /// URLs to check even if `exclude` matches. If `exclude` is empty, only these are checked.
    pub include: Vec<Regex>,
    /// Additional statuses that count as success.
    pub accept: Vec<RangeInclusive<u16>>,
    /// Origins whose robots.txt rules and crawl delay are ignored. Their sitemaps are still read.
    pub open: BTreeSet<Origin>,
    /// Maps URLs to local files, if files are checked. Patterns then match file names.
    pub paths: Option<PathMap>,
}

/// An invalid pattern or status.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvalidChoice {
    /// The pattern is not a valid regular expression.
    #[error("`{pattern}` is not a valid regular expression: {reason}")]
    Pattern {
        /// The pattern.
        pattern: String,
        /// The error message.
        reason: String,
    },
    /// The text is neither a status nor a range of statuses.
    #[error(
        "invalid status `{0}`: expected an HTTP status such as 403, or a range such as 500-599"
    )]
    Status(String),
}

impl Choice {
    /// Parses regular expressions and statuses, such as `403`, `500-599` or a comma-separated list.
    ///
    /// # Errors
    /// Returns an error for the first invalid pattern or status.
    pub fn read(
        exclude: &[String],
        include: &[String],
        accept: &[String],
    ) -> Result<Choice, InvalidChoice> {
        let compile = |pattern: &String| {
            Regex::new(pattern).map_err(|error| InvalidChoice::Pattern {
                pattern: pattern.clone(),
                reason: error.to_string(),
            })
        };
        let statuses = accept.iter().flat_map(|texts| texts.split(','));
        Ok(Choice {
            exclude: exclude.iter().map(compile).collect::<Result<_, _>>()?,
            include: include.iter().map(compile).collect::<Result<_, _>>()?,
            accept: statuses
                .map(|text| statuses_of(text).ok_or_else(|| InvalidChoice::Status(text.into())))
                .collect::<Result<_, _>>()?,
            ..Choice::default()
        })
    }

    /// Whether to skip a link to `url` on `page`. Entries of the list of start pages are never skipped.
    pub fn leaves_out(&self, url: &str, page: &str) -> bool {
        let Some(paths) = &self.paths else {
            return self.excludes(&[url]);
        };
        if paths.list == page {
            return false;
        }
        let published = paths.published(url);
        let file = paths.file(url, "");
        let names: Vec<&str> = [Some(&*file), published.as_deref()]
            .into_iter()
            .flatten()
            .collect();
        self.excludes(&names)
    }

    /// Whether to skip an undefined Markdown reference. It has no URL, so the patterns match its text.
    pub(crate) fn excludes_reference(&self, text: &str) -> bool {
        self.excludes(&[text])
    }

    /// Whether the patterns skip a target with these names.
    fn excludes(&self, names: &[&str]) -> bool {
        let is_in = |patterns: &[Regex]| {
            let mut patterns = patterns.iter();
            patterns.any(|pattern| names.iter().any(|name| pattern.is_match(name)))
        };
        if is_in(&self.include) {
            return false;
        }
        if self.exclude.is_empty() {
            !self.include.is_empty()
        } else {
            is_in(&self.exclude)
        }
    }

    /// Whether `accept` contains the status.
    pub fn accepts(&self, status: u16) -> bool {
        self.accept.iter().any(|range| range.contains(&status))
    }
}

/// Parses `403`, `500-599`, `500..600` and `500..=599`.
fn statuses_of(text: &str) -> Option<RangeInclusive<u16>> {
    let number = |text: &str| {
        let status = text.trim().parse::<u16>().ok()?;
        (100..=999).contains(&status).then_some(status)
    };
    if let Some((first, last)) = text.split_once("..=").or_else(|| text.split_once('-')) {
        let first = number(first)?;
        let last = number(last)?;
        return (first <= last).then_some(first..=last);
    }
    if let Some((first, end)) = text.split_once("..") {
        let first = number(first)?;
        let end = number(end)?;
        return (first < end).then(|| first..=end - 1);
    }
    let status = number(text)?;
    Some(status..=status)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patterns(texts: &[&str]) -> Vec<Regex> {
        let compile = |text: &&str| Regex::new(text).expect("a pattern");
        texts.iter().map(compile).collect()
    }

    #[test]
    fn include_patterns_override_exclude_patterns() {
        let check = |exclude: &[&str], include: &[&str], left_out: [bool; 3]| {
            let choice = Choice {
                exclude: patterns(exclude),
                include: patterns(include),
                ..Choice::default()
            };
            let urls = ["http://a.test/", "http://a.test/docs/1", "http://b.test/"];
            assert_eq!(urls.map(|url| choice.leaves_out(url, "")), left_out);
        };
        check(&[], &[], [false, false, false]);
        check(&["a\\.test"], &[], [true, true, false]);
        check(&["a\\.test"], &["/docs/"], [true, false, false]);
        check(&[], &["/docs/"], [true, false, true]);
    }

    #[test]
    fn accepted_statuses_parse_as_codes_lists_and_ranges() {
        let read = |text: &str| Choice::read(&[], &[], &[text.to_owned()]);
        for (text, accepted) in [
            ("403", vec![RangeInclusive::new(403, 403)]),
            ("403, 500-599", vec![403..=403, 500..=599]),
            ("200..=204,400..403", vec![200..=204, 400..=402]),
        ] {
            assert_eq!(read(text).expect("statuses").accept, accepted);
        }
        for text in ["", "4xx", "599-500", "403,", "1000", "20"] {
            assert!(read(text).is_err(), "{text:?}");
        }
    }
}
