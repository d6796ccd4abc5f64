//! The robots.txt of a simulated host, and what it means according to RFC 9309.

use holdfast_sim::draw::SeededRng;
use std::{fmt::Write, time::Duration};

/// The crawler's product token.
pub(super) const PRODUCT: &str = "testbot";

/// Whether a rule allows, and its pattern.
type Rule = (bool, &'static str);

/// Rules that overlap, tie, and differ only in case, anchors or encoding.
const RULES: [&[Rule]; 10] = [
    &[(false, "/private")],
    &[(false, "/private/"), (true, "/private/open")],
    &[(true, "/private"), (false, "/private/open/")],
    &[(false, "/*.php$")],
    &[(false, "/*?view=")],
    &[(false, "/docs/"), (true, "/docs/")],
    &[(false, "/Docs"), (false, "/open")],
    &[(false, "/p1"), (true, "/p1$")],
    &[(false, "/*/p*3"), (true, "/docs/p*")],
    &[(false, "/%7Eann/")],
];

#[derive(Clone)]
struct Group {
    agents: &'static [&'static str],
    rules: Vec<Rule>,
    delay: Option<Duration>,
}

#[derive(Clone)]
pub(super) struct Robots {
    pub status: u16,
    /// The number of redirects that lead to the file.
    pub redirects: u64,
    /// Whether the first request fails with 503.
    pub is_flaky: bool,
    pub sitemaps: Vec<String>,
    groups: Vec<Group>,
    line_end: &'static str,
}

impl Robots {
    pub fn with_status(status: u16) -> Robots {
        Robots {
            status,
            redirects: 0,
            is_flaky: false,
            sitemaps: Vec::new(),
            groups: Vec::new(),
            line_end: "\n",
        }
    }

    pub fn with_delay(delay: Duration) -> Robots {
        let mut robots = Robots::with_status(200);
        robots.groups.push(Group {
            agents: &["*"],
            rules: vec![(false, "")],
            delay: Some(delay),
        });
        robots
    }

    /// Generates a file whose crawl delay, if it has one, is among `delays_ms`.
    pub fn draw(rng: &mut SeededRng, delays_ms: &[u64]) -> Robots {
        let mut robots = Robots::with_status(200);
        let audiences: [(&[&str], f64); 4] = [
            (&["*"], 0.8),
            (&["otherbot", "TestBot"], 0.3),
            (&["testbot", "thirdbot"], 0.2),
            (&["testbot-news", "bot"], 0.4),
        ];
        for (index, (agents, share)) in audiences.into_iter().enumerate() {
            // A group needs a rule, or its agents would join the next group.
            let mut rules = vec![(false, if index == 3 { "/" } else { "" })];
            for _ in 0..rng.range(0, 4) {
                rules.extend(*rng.pick(&RULES));
            }
            rng.shuffle(&mut rules);
            // The meaning of several delays for one crawler is unspecified.
            let has_delay = index != 2 && rng.chance(0.4);
            let delay = has_delay.then(|| Duration::from_millis(*rng.pick(delays_ms)));
            if rng.chance(share) {
                robots.groups.push(Group {
                    agents,
                    rules,
                    delay,
                });
            }
        }

        rng.shuffle(&mut robots.groups);
        robots.line_end = *rng.pick(&["\n", "\r\n", "\r", " # a comment\n"]);
        robots.redirects = *rng.pick(&[0, 0, 0, 0, 0, 0, 1, 5]);
        robots.is_flaky = rng.chance(0.1);
        robots
    }

    pub fn text(&self) -> String {
        let end = self.line_end;
        let mut text = String::new();
        for group in &self.groups {
            for agent in group.agents {
                let _ = write!(text, "User-agent: {agent}{end}");
            }
            for (allows, pattern) in &group.rules {
                let _ = write!(
                    text,
                    "{}: {pattern}{end}",
                    if *allows { "allow" } else { "Disallow" }
                );
            }
            if let Some(delay) = group.delay {
                let _ = write!(text, "Crawl-delay: {}{end}{end}", delay.as_secs_f64());
            }
        }
        for sitemap in &self.sitemaps {
            let _ = write!(text, "Sitemap: {sitemap}{end}");
        }
        text
    }

    /// Returns whether the rules cannot be read, in which case nothing may be fetched.
    pub fn is_unreachable(&self) -> bool {
        matches!(self.status, 429 | 500..)
    }

    /// Returns the groups that name the crawler, or else those for all crawlers.
    fn applicable(&self) -> Vec<&Group> {
        let naming = |name: &str| {
            let is_named = |group: &&Group| {
                group
                    .agents
                    .iter()
                    .any(|agent| agent.eq_ignore_ascii_case(name))
            };
            Vec::from_iter(self.groups.iter().filter(is_named))
        };
        let own = naming(PRODUCT);
        if own.is_empty() { naming("*") } else { own }
    }

    pub fn crawl_delay(&self) -> Duration {
        self.applicable()
            .iter()
            .find_map(|group| group.delay)
            .unwrap_or_default()
    }

    /// The longest matching pattern decides, and `allow` wins a tie.
    pub fn allows(&self, path: &str) -> bool {
        let rules = self.applicable().into_iter().flat_map(|group| &group.rules);
        let matching = rules.filter_map(|(allows, pattern)| {
            let pattern = pattern.replace("%7E", "~");
            let is_match = !pattern.is_empty() && matches(pattern.as_bytes(), path.as_bytes());
            is_match.then_some((pattern.len(), *allows))
        });
        matching.max().is_none_or(|(_, allows)| allows)
    }
}

fn matches(pattern: &[u8], path: &[u8]) -> bool {
    match pattern {
        [] => true,
        [b'$'] => path.is_empty(),
        [b'*', rest @ ..] => (0..=path.len()).any(|skipped| matches(rest, &path[skipped..])),
        [first, rest @ ..] => path.first() == Some(first) && matches(rest, &path[1..]),
    }
}
