//! Turns a response into a change to the job's search index.

use super::{Indexed, Reading, Running, header_text};
use crate::{
    Options,
    command::{Kind, Note, Visit},
    date,
    frontier::Entry,
    index::{Document, analyzer, document_id},
};
use holdfast_http::{Head, Response};
use holdfast_web::{Page, sitemap::Facts};
use url::Url;

/// The maximum number of characters of a text file that are indexed.
const TEXT_CHARS: usize = 200_000;

pub(super) fn is_indexed_text(head: &Head, kind: Kind, options: &Options) -> bool {
    options.index.is_some()
        && kind <= Kind::Page
        && matches!(head.media_type().as_str(), "text/plain" | "text/markdown")
}

/// Returns the deletion of a URL's document, if a visit that yields none shows that it must go.
pub(super) fn deletion(job: &Running, entry: &Entry, visit: &Visit) -> Option<Indexed> {
    // An earlier job may have indexed a page that this one visits for the first time.
    let may_exist = job.rules.options.index.is_some()
        && (entry.page.is_some() || Kind::of(entry.kind.into()) <= Kind::Page);
    let is_gone = !matches!(
        visit,
        Visit::Unchanged | Visit::Missed(_) | Visit::Unasked(_)
    );
    (may_exist && is_gone).then(|| Indexed {
        id: document_id(&entry.url),
        json: None,
        analyzer: None,
    })
}

impl Reading<'_> {
    /// Makes the document for an HTML page, unless the page must not be indexed.
    pub(super) fn index_page(&mut self, head: &Head, page: &Page, facts: &Facts, digest: u64) {
        // A canonical URL that the job does not visit cannot stand in for the page, as on a preview of a site.
        let is_visited = |url: &String| {
            Url::parse(url).is_ok_and(|url| self.rules.link(&url, Kind::Page, 0).is_ok())
        };
        let is_omitted =
            facts.noindex || facts.is_redirect || facts.canonical.as_ref().is_some_and(is_visited);
        let Some(content) = page.content.as_ref().filter(|_| !is_omitted) else {
            return;
        };
        if content.is_full() {
            self.note(Note::Truncated, &self.entry.url);
        }
        let title = page.title.as_ref().map(|title| title.replace('\u{ad}', ""));
        let document = Document {
            title: title.as_deref(),
            description: content.property("description"),
            language: facts.language.as_deref(),
            text: content.main_text(),
            headings: content.headings().collect(),
            ..Document::default()
        };
        self.index(head, document, digest);
    }

    pub(super) fn index_text(
        &mut self,
        Response { head, body, .. }: &Response,
        content_type: Option<&str>,
    ) {
        if self.robots(head, Default::default()).noindex {
            return;
        }
        let text = holdfast_web::charset::decode_text(body, content_type).text;
        let end = text.char_indices().nth(TEXT_CHARS).map(|(end, _)| end);
        if end.is_some() {
            self.note(Note::Truncated, &self.entry.url);
        }
        let text = text[..end.unwrap_or(text.len())].replace(char::is_control, " ");
        let document = Document {
            title: head.url.path().rsplit('/').next(),
            text: &text,
            ..Document::default()
        };
        self.index(head, document, Facts::digest_of(body));
    }

    /// Completes the page's document.
    fn index(&mut self, head: &Head, document: Document<'_>, digest: u64) {
        let header = header_text(head, "content-language");
        let language = document.language.or(header.as_deref());
        let document = Document {
            url: &self.entry.url,
            host: head.url.host_str(),
            language,
            analyzer: analyzer(language, document.text),
            fetched_at: date(self.wall),
            start: &self.job.start,
            digest: format!("{digest:016x}"),
            ..document
        };
        let indexed = Indexed {
            id: document_id(document.url),
            json: Some(document.to_json(self.job.reconciles)),
            analyzer: document.analyzer,
        };
        self.document = Some((indexed, document.digest));
    }
}
