//! Joins stored links with their pages and targets.

use crate::{
    JobId, LinkResult, Redirect, Timings, Verdict,
    command::is_complete,
    link::{StoredLink, parse_kind},
    packed::PackedRow,
    query::json,
    userinfo,
};
use holdfast_tables::{Reader, Row, SqlError};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

/// Selects the columns that [`Results::of_row`] reads.
macro_rules! select_links {
    ($rest:literal) => {
        concat!(
            "SELECT id, source, ordinal, line, col, kind, element, text, raw, target, url, fragment, verdict, reason
             FROM links_links AS link ",
            $rest
        )
    };
}
pub(crate) use select_links;

/// The fields of a target that its links report. URLs have no passwords.
#[derive(Default)]
struct Target {
    url: Option<String>,
    final_url: Option<String>,
    status: Option<u16>,
    redirects: Vec<Redirect>,
    verdict: Option<Verdict>,
    reason: String,
    detail: String,
    attempts: u32,
    timings: Timings,
    checked_at: Option<u64>,
}

impl Target {
    fn read(reader: Reader<'_>, id: i64) -> Result<Option<Target>, SqlError> {
        let sql = "SELECT url, final_url, status, redirects, verdict, reason, detail, attempts, wait_ms, head_ms,
                total_ms, checked_at
             FROM links_targets WHERE id = ?1";
        reader.first(sql, [id], |row| {
            let mut redirects: Vec<Redirect> = match text(row, 3)? {
                "" => Vec::new(),
                text => json(text),
            };
            for hop in &mut redirects {
                hop.url = redact(&hop.url);
            }
            Ok(Target {
                url: Some(redact(text(row, 0)?)),
                final_url: optional_text(row, 1)?.map(redact),
                status: row.get(2)?,
                redirects,
                verdict: optional_text(row, 4)?.and_then(Verdict::named),
                reason: row.get(5)?,
                detail: row.get(6)?,
                attempts: row.get(7)?,
                timings: Timings {
                    wait_ms: row.get(8)?,
                    head_ms: row.get(9)?,
                    total_ms: row.get(10)?,
                },
                checked_at: row.get::<_, Option<i64>>(11)?.map(i64::cast_unsigned),
            })
        })
    }
}

/// Builds one page of a job's results, and reads each target once.
pub(crate) struct Results<'a> {
    reader: Reader<'a>,
    job: JobId,
    targets: BTreeMap<Option<i64>, Rc<Target>>,
}

impl<'a> Results<'a> {
    pub fn new(reader: Reader<'a>, job: JobId) -> Self {
        Results {
            reader,
            job,
            targets: BTreeMap::from([(None, Rc::default())]),
        }
    }

    /// Returns the result for a row of [`select_links`].
    pub fn of_row(&mut self, row: &Row<'_>) -> Result<LinkResult, SqlError> {
        let link = StoredLink {
            id: row.get(0)?,
            ordinal: row.get(2)?,
            line: row.get(3)?,
            column: row.get(4)?,
            kind: parse_kind(row.get(5)?),
            element: text(row, 6)?,
            text: text(row, 7)?,
            raw: text(row, 8)?,
            target: row.get(9)?,
            url: optional_text(row, 10)?,
            fragment: optional_text(row, 11)?,
        };
        let source = self.target(row.get(1)?)?;
        let mut result = self.of_link(&source, &link)?;
        result.verdict = optional_text(row, 12)?.and_then(Verdict::named);
        if let Some(reason) = row.get(13)? {
            result.reason = reason;
        }
        Ok(result)
    }

    /// Returns the first `limit` results after the id `after` that are packed, not superseded and accepted by `is_requested`.
    /// `job` is the job's number.
    pub fn packed(
        &mut self,
        job: i64,
        mut after: i64,
        limit: usize,
        is_requested: impl Fn(&LinkResult) -> bool,
    ) -> Result<Vec<LinkResult>, SqlError> {
        let mut results = Vec::new();
        while results.len() < limit
            && let Some(row) = PackedRow::first(self.reader, job, after.saturating_add(1))?
        {
            let source = self.target(Some(row.source))?;
            let mut links = row.links();
            links.retain(|link| link.id > after);
            let Some(first) = links.first() else { break };
            let superseded = BTreeSet::from_iter(self.reader.all(
                "SELECT id FROM links_links WHERE id BETWEEN ?1 AND ?2",
                [first.id, row.last],
                |row| row.get::<_, i64>(0),
            )?);
            for link in links.iter().filter(|link| !superseded.contains(&link.id)) {
                let result = self.of_link(&source, link)?;
                if is_requested(&result) {
                    results.push(result);
                }
            }
            after = row.last;
        }
        results.truncate(limit);
        Ok(results)
    }

    fn target(&mut self, id: Option<i64>) -> Result<Rc<Target>, SqlError> {
        if let Some(target) = self.targets.get(&id) {
            return Ok(target.clone());
        }
        let stored = id.map(|id| Target::read(self.reader, id)).transpose()?;
        let target = Rc::new(stored.flatten().unwrap_or_default());
        self.targets.insert(id, target.clone());
        Ok(target)
    }

    /// Returns the result for a link that has its target's verdict.
    fn of_link(&mut self, source: &Target, link: &StoredLink<'_>) -> Result<LinkResult, SqlError> {
        let target = self.target(link.target)?;
        let url = link.url.map(redact).or_else(|| target.url.clone());
        let shown = match (url, link.fragment) {
            (Some(url), Some(fragment)) => format!("{url}#{fragment}"),
            (Some(url), None) => url,
            (None, _) => link.raw.to_owned(),
        };
        let raw = if link.raw.is_empty() && is_complete(link.kind) {
            shown.clone()
        } else {
            redact(link.raw)
        };
        Ok(LinkResult {
            id: link.id.cast_unsigned(),
            job: self.job,
            source: source.url.clone(),
            ordinal: link.ordinal,
            line: link.line,
            column: link.column,
            kind: link.kind,
            element: link.element.to_owned(),
            text: link.text.to_owned(),
            raw,
            target: shown,
            final_url: target.final_url.clone(),
            status: target.status,
            redirects: target.redirects.clone(),
            verdict: target.verdict,
            reason: target.reason.clone(),
            detail: target.detail.clone(),
            attempts: target.attempts,
            timings: target.timings,
            checked_at: target.checked_at,
        })
    }
}

fn redact(url: &str) -> String {
    userinfo::without(url).into_owned()
}

fn text<'r>(row: &'r Row<'_>, column: usize) -> Result<&'r str, SqlError> {
    Ok(row.get_ref(column)?.as_str()?)
}

fn optional_text<'r>(row: &'r Row<'_>, column: usize) -> Result<Option<&'r str>, SqlError> {
    Ok(row.get_ref(column)?.as_str_or_null()?)
}
