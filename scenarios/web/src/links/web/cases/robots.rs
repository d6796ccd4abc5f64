//! Cases for robots.txt (RFC 9309) and crawler traps.

use super::{Case, CaseContext, healthy};
use crate::links::web::{
    Verdict,
    build::Builder,
    response::{Behaviour, Body, Fault, Reply, Trap},
    text,
};
use std::time::Duration;

use Verdict::{Alive, Excluded};

pub(super) const CASES: [Case; 4] = [
    healthy("robots-disallowed", |s| {
        let path = format!("/private{}", s.path(""));
        s.serve(&path, Reply::html(200, text::small("<p>Private.</p>")));
        let verdict = verdict(s, &path);
        s.a(&path, &[verdict]);
    }),
    healthy("trap-calendar", |s| {
        trap(s, Trap::Calendar, "calendar", "/2024/1")
    }),
    healthy("trap-segments", |s| {
        trap(s, Trap::Segments, "segments", "/again/")
    }),
    healthy("trap-session", |s| {
        trap(s, Trap::Session, "session", "?sid=100001")
    }),
];

/// The maximum acceptable number of requests in one trap.
const TRAP_REQUESTS: usize = 500;

/// Adds an endless URL space, of which a crawler may fetch a limited part.
fn trap(s: &mut CaseContext<'_>, trap: Trap, name: &str, begin: &str) {
    let prefix = format!("/trap/{name}-{}", s.number());
    s.serve_under(&prefix, Behaviour::Trap(trap));
    s.conduct().traps.push((prefix.clone(), TRAP_REQUESTS));
    let verdict = verdict(s, &prefix);
    s.a(&format!("{prefix}{begin}"), &[verdict]);
}

/// Returns the expected verdict for an existing target, depending on whether robots.txt allows it.
fn verdict(s: &mut CaseContext<'_>, path: &str) -> Verdict {
    if s.conduct().forbids(path) {
        Excluded
    } else {
        Alive
    }
}

/// The kind of robots.txt that a site has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::links::web) enum Policy {
    /// Disallows private paths and traps.
    Strict,
    /// Disallows private paths, but not traps.
    Private,
    /// Like `Private`, in irregular syntax seen on real sites.
    Odd,
    /// Like `Private`, behind a redirect.
    Redirected,
    /// Like `Private`, with a crawl delay.
    Delay,
    /// 404: everything is allowed.
    Missing,
    /// 403: everything is allowed (RFC 9309, §2.3.1.3).
    Forbidden,
    /// An HTML page, which contains no rules.
    Page,
    /// Larger than the 500 KiB that crawlers must parse, and without rules.
    Huge,
    /// 503: nothing is allowed (RFC 9309, §2.3.1.4).
    Unavailable,
    /// The connection is dropped: nothing is allowed.
    Broken,
}

impl Policy {
    /// The policies used in a simulated web. Common ones are repeated for weight.
    pub(in crate::links::web) const MIX: [Policy; 15] = [
        Policy::Strict,
        Policy::Private,
        Policy::Private,
        Policy::Private,
        Policy::Odd,
        Policy::Odd,
        Policy::Redirected,
        Policy::Delay,
        Policy::Missing,
        Policy::Missing,
        Policy::Forbidden,
        Policy::Page,
        Policy::Huge,
        Policy::Unavailable,
        Policy::Broken,
    ];

    /// Returns whether private paths are disallowed.
    fn keeps_private(self) -> bool {
        use Policy::*;
        matches!(self, Strict | Private | Odd | Redirected | Delay)
    }

    /// Returns whether all paths are disallowed.
    pub(in crate::links::web) fn forbids_all(self) -> bool {
        matches!(self, Policy::Unavailable | Policy::Broken)
    }
}

const RULES: &str = "# Rules for everyone\nUser-agent: *\nDisallow: /private/\nAllow: /p/\n";
/// The crawl delay of [`Policy::Delay`].
const PAUSE: Duration = Duration::from_secs(1);

/// Adds a site's robots.txt and records its rules. Must be called before cases are placed.
pub(in crate::links::web) fn set(builder: &mut Builder, origin_index: usize, policy: Policy) {
    let plain = |text: String| Behaviour::from(Reply::of(200, "text/plain; charset=utf-8", text));
    let sitemap = format!("Sitemap: {}\n", builder.url(origin_index, "/sitemap.xml"));
    let behaviour = match policy {
        Policy::Strict => plain(format!("{RULES}Disallow: /trap/\n\n{sitemap}")),
        Policy::Private => plain(format!("{RULES}\n{sitemap}")),
        Policy::Odd => {
            let text = format!(
                "\u{feff}user-AGENT : OtherBot\rdisallow:/\r\r\nUSER-agent:\t* # all\r\n\
                 Noindex: /x\r\nDisallow:\r\n  disallow : /priv*/ # comment\nAllow: /p/\n{sitemap}"
            );
            plain(text)
        }
        Policy::Redirected => {
            builder.serve(
                origin_index,
                "/robots-are-here",
                plain(format!("{RULES}\n{sitemap}")),
            );
            Reply::redirect(301, "/robots-are-here").into()
        }
        Policy::Delay => plain(format!(
            "{RULES}Crawl-delay: {}\n{sitemap}",
            PAUSE.as_secs()
        )),
        Policy::Missing => Reply::html(404, text::missing()).into(),
        Policy::Forbidden => Reply::html(403, text::missing()).into(),
        Policy::Page => Reply::html(200, text::small("<p>Welcome!</p>")).into(),
        Policy::Huge => {
            let filler = "# nothing to see here, for a long time\n".repeat(16_000);
            Reply::of(200, "text/plain", "")
                .with_body(Body::Chunked(filler.into()))
                .into()
        }
        Policy::Unavailable => Reply::empty(503).into(),
        Policy::Broken => Fault::Drop.into(),
    };
    builder.serve(origin_index, "/robots.txt", behaviour);
    let conduct = builder.conduct(origin_index);
    conduct.forbids_all = policy.forbids_all();
    if policy.keeps_private() {
        conduct.forbidden.push("/private/".into());
    }
    if policy == Policy::Strict {
        conduct.forbidden.push("/trap/".into());
    }
    if policy == Policy::Delay {
        conduct.min_gap = PAUSE;
    }
}
