//! One occurrence of a link, as it is stored.

use crate::{
    Verdict,
    identity::{PointsTo, identity},
};
use holdfast_tables::{Change, SqlError, params};
use holdfast_web::LinkKind;
use serde::{Deserialize, Serialize};

/// The fields of a link that never change. [Packed](crate::packed) links are stored in this encoding.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredLink<'a> {
    pub id: i64,
    pub ordinal: u32,
    pub line: u32,
    pub column: u32,
    pub kind: LinkKind,
    pub element: &'a str,
    pub text: &'a str,
    pub raw: &'a str,
    /// `None` if the link cannot be checked.
    pub target: Option<i64>,
    /// The link's URL, if its target is stored under another form of it.
    #[serde(borrow)]
    pub url: Option<&'a str>,
    #[serde(borrow)]
    pub fragment: Option<&'a str>,
}

/// The other fields of a link's row in `links_links`.
pub(crate) struct LinkRow<'a> {
    pub job: i64,
    /// The id and the key of the page, or `None` for a start page.
    pub source: Option<(i64, &'a str)>,
    pub points_to: PointsTo<'a>,
    pub verdict: Option<Verdict>,
    /// The reason for the verdict, if it is not the target's.
    pub reason: Option<&'a str>,
}

impl LinkRow<'_> {
    pub fn insert(&self, change: &Change<'_>, link: &StoredLink<'_>) -> Result<(), SqlError> {
        let kind = serde_json::to_value(link.kind).ok();
        let kind = kind.as_ref().and_then(|kind| kind.as_str());
        let page_key = self.source.map(|(_, key)| key);
        change.execute(
            "INSERT INTO links_links
                (id, job, source, ordinal, line, col, kind, element, text, raw, target, url, fragment, verdict, reason,
                 broken, identity)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17)",
            params![
                link.id,
                self.job,
                self.source.map(|(id, _)| id),
                link.ordinal,
                link.line,
                link.column,
                kind,
                link.element,
                link.text,
                link.raw,
                link.target,
                link.url,
                link.fragment,
                self.verdict.map(Verdict::name),
                self.reason,
                self.verdict.map(Verdict::is_broken),
                identity(page_key, kind.unwrap_or_default(), &self.points_to)
            ],
        )?;
        Ok(())
    }
}

/// Parses the column `kind`.
pub(crate) fn parse_kind(name: String) -> LinkKind {
    serde_json::from_value(name.into()).unwrap_or(LinkKind::OtherLink)
}
