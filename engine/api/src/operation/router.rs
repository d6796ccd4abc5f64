//! Finds the route of a request path.

use crate::{
    operation::table::{Path, PathValues, Service},
    protocol::{
        problem::{Problem, ProblemKind},
        query::percent_decode,
    },
};
use http::{HeaderValue, Method, header};
use std::collections::BTreeMap;

/// Matches request paths against the route table.
///
/// Templates without parameters are looked up directly. Of the others, the most specific match wins.
pub struct Router {
    exact: BTreeMap<&'static str, &'static Path>,
    /// Sorted by their shapes.
    patterns: Vec<Pattern>,
}

/// A template with at least one parameter, and its route.
type Pattern = (Vec<Segment>, &'static Path);
/// The undecoded values of a template's parameters.
type RawValues<'p> = Vec<(&'static str, &'p str)>;

/// A template segment. Variants are ordered from most to least specific.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Segment {
    Literal(&'static str),
    /// A parameter and a literal suffix, as in `{name}:predict`.
    Suffixed(&'static str, &'static str),
    One(&'static str),
    Rest(&'static str),
}

impl Segment {
    fn of(text: &'static str) -> Segment {
        match text.strip_prefix('{').and_then(|text| text.split_once('}')) {
            None => Segment::Literal(text),
            Some((name, "")) => name
                .strip_prefix('+')
                .map_or(Segment::One(name), Segment::Rest),
            Some((name, suffix)) => Segment::Suffixed(name, suffix),
        }
    }
}

impl Router {
    /// Creates a router for all routes of these services.
    ///
    /// # Panics
    /// Panics if two templates match the same paths or one is malformed. The route table is static, so this is a bug.
    pub fn new(services: &[&'static Service]) -> Router {
        let mut router = Router {
            exact: BTreeMap::new(),
            patterns: Vec::new(),
        };
        for path in services.iter().flat_map(|service| service.all_paths()) {
            router.add(path);
        }
        let patterns = &mut router.patterns;
        patterns.sort_by_cached_key(|(segments, _)| shape(segments));
        for [(previous, _), (segments, path)] in patterns.array_windows() {
            let template = path.template;
            assert!(
                shape(previous) != shape(segments),
                "duplicate route {template}"
            );
        }
        router
    }

    fn add(&mut self, path: &'static Path) {
        let template = path.template;
        let inner = template
            .strip_prefix('/')
            .expect("a template starts with /");
        if !template.contains('{') {
            let before = self.exact.insert(template, path);
            assert!(before.is_none(), "duplicate route {template}");
            return;
        }
        let segments: Vec<Segment> = inner.split('/').map(Segment::of).collect();
        let rest = segments
            .iter()
            .position(|segment| matches!(segment, Segment::Rest(_)));
        assert!(
            rest.is_none_or(|at| at + 1 == segments.len()),
            "{template} has segments after its catch-all parameter"
        );
        self.patterns.push((segments, path));
    }

    /// Returns the route that matches `path`, and its parameter values.
    pub fn find(&self, path: &str) -> Result<(&'static Path, PathValues), Problem> {
        let (found, values) = self.lookup(path).ok_or_else(|| self.not_found(path))?;
        let decode = |(name, text)| Ok((name, percent_decode(text)?));
        let values = values.into_iter().map(decode);
        Ok((found, PathValues(values.collect::<Result<_, Problem>>()?)))
    }

    /// Returns the route that matches `path`. Unlike [`Router::find`], a miss is cheap: it suggests no similar route.
    pub fn route(&self, path: &str) -> Option<&'static Path> {
        self.lookup(path).map(|(route, _)| route)
    }

    fn lookup<'p>(&self, path: &'p str) -> Option<(&'static Path, RawValues<'p>)> {
        match self.exact.get(path) {
            Some(route) => Some((route, RawValues::new())),
            None => first_match(&self.patterns, path, 0, path.split('/').skip(1)),
        }
    }

    /// Returns the 404 for `path`, with the most similar route if one is close.
    fn not_found(&self, path: &str) -> Problem {
        let patterns = self.patterns.iter().map(|(_, route)| route);
        let routes = self.exact.values().chain(patterns);
        let nearest = routes
            .filter_map(|route| Some((distance(route.template, path)?, route.template)))
            .min();
        let suggestion = nearest.map_or_else(String::new, |(_, template)| {
            format!(" did you mean `{}`?", template.replace("{+", "{"))
        });
        let detail =
            format!("no route for `{path:.200}`;{suggestion} `/openapi.json` lists all routes");
        Problem::new(ProblemKind::UnknownRoute, detail)
    }
}

/// Returns how much `path` differs from a template, or `None` if they are not similar. The work is bounded by the template.
fn distance(template: &'static str, path: &str) -> Option<usize> {
    /// The cost of a missing or extra segment.
    const SEGMENT: usize = 2;
    const MAX_DISTANCE: usize = 4;

    let mut actual = path.split('/').filter(|segment| !segment.is_empty());
    let mut distance = 0;
    let mut has_literal = false;
    for expected in template.split('/').skip(1).map(Segment::of) {
        distance += match (expected, actual.next()) {
            (_, None) => SEGMENT,
            (Segment::Literal(expected), Some(actual)) => {
                let edits = (actual.len().abs_diff(expected.len()) <= MAX_DISTANCE)
                    .then(|| strsim::damerau_levenshtein(expected, actual))?;
                has_literal = true;
                (edits * 2 <= expected.len()).then_some(edits)?
            }
            (Segment::Suffixed(_, suffix), Some(actual)) => {
                actual.ends_with(suffix).then_some(0)?
            }
            (Segment::One(_), Some(_)) => 0,
            (Segment::Rest(_), Some(_)) => return has_literal.then_some(distance),
        };
    }
    distance += SEGMENT * actual.take(MAX_DISTANCE).count();
    (has_literal && distance <= MAX_DISTANCE).then_some(distance)
}

/// Returns the problem for a method that `path` does not support.
pub fn method_not_allowed(path: &Path, method: &Method) -> Problem {
    let names: Vec<String> = path.methods().map(|method| method.to_string()).collect();
    let allowed = names.join(", ");
    let header = HeaderValue::from_str(&allowed).expect("method names are ASCII");
    Problem::new(
        ProblemKind::MethodNotAllowed,
        format!("{method} is not supported on this path (allowed: {allowed})"),
    )
    .with_header(header::ALLOW, header)
}

/// Strips parameter names. Two templates with the same shape match the same paths.
fn shape(segments: &[Segment]) -> Vec<Segment> {
    let nameless = segments.iter().map(|segment| match segment {
        Segment::Literal(text) => Segment::Literal(text),
        Segment::Suffixed(_, suffix) => Segment::Suffixed("", suffix),
        Segment::One(_) => Segment::One(""),
        Segment::Rest(_) => Segment::Rest(""),
    });
    nameless.collect()
}

/// Returns the first of the sorted `patterns` that matches `path`, by a binary search for each literal segment.
///
/// Every pattern starts with the first `depth` segments of `path` as literals. `rest` yields the path's other segments.
fn first_match<'p>(
    patterns: &[Pattern],
    path: &'p str,
    depth: usize,
    mut rest: impl Iterator<Item = &'p str>,
) -> Option<(&'static Path, RawValues<'p>)> {
    if patterns.is_empty() {
        return None;
    }
    let next = rest.next()?;
    let end = |is_before: &dyn Fn(&str) -> bool| {
        patterns.partition_point(
            |(segments, _)| matches!(segments[depth], Segment::Literal(text) if is_before(text)),
        )
    };
    let literals = &patterns[end(&|text| text < next)..end(&|text| text <= next)];
    first_match(literals, path, depth + 1, rest).or_else(|| {
        let mut parameters = patterns[end(&|_| true)..].iter();
        parameters.find_map(|(segments, route)| Some((*route, matched(segments, path)?)))
    })
}

/// Returns the parameter values in `path`, or `None` if it does not match.
fn matched<'p>(segments: &[Segment], path: &'p str) -> Option<RawValues<'p>> {
    let mut values = Vec::new();
    let mut left = Some(path.strip_prefix('/')?);
    for segment in segments {
        let remaining = left?;
        let (text, after) = match remaining.split_once('/') {
            Some((text, after)) => (text, Some(after)),
            None => (remaining, None),
        };
        match segment {
            Segment::Literal(literal) if *literal == text => {}
            Segment::Suffixed(name, suffix) => values.push((
                *name,
                text.strip_suffix(suffix).filter(|text| !text.is_empty())?,
            )),
            Segment::One(name) if !text.is_empty() => values.push((*name, text)),
            Segment::Rest(name) => {
                values.push((*name, remaining));
                return Some(values);
            }
            Segment::Literal(_) | Segment::One(_) => return None,
        }
        left = after;
    }
    left.is_none().then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proptest::prelude::*;

    static MADE_UP: Service = Service {
        name: "made-up",
        about: "",
        paths: &[
            path("/a/{+rest}"),
            path("/a/{id}"),
            path("/a/{id}/b"),
            path("/a/new"),
        ],
        ..Service::BARE
    };

    const fn path(template: &'static str) -> Path {
        Path {
            template,
            label: "",
            parameters: &[],
            operations: &[],
        }
    }

    static KEYS: Service = Service {
        name: "keys",
        about: "",
        paths: &[path("/v1/kv/keys/{+key}"), path("/v1/kv/range")],
        ..Service::BARE
    };

    #[test]
    fn a_suffix_selects_its_own_route() {
        static MODELS: Service = Service {
            paths: &[path("/m/{name}"), path("/m/{name}:predict")],
            ..Service::BARE
        };
        let router = Router::new(&[&MODELS]);
        for (path, template, name) in [
            ("/m/a:predict", "/m/{name}:predict", "a"),
            ("/m/a:explain", "/m/{name}", "a:explain"),
            ("/m/:predict", "/m/{name}", ":predict"),
        ] {
            let (route, values) = router.find(path).expect(path);
            assert_eq!(
                (route.template, values.get("name")),
                (template, name.into())
            );
        }
    }

    #[test]
    fn everything_after_the_prefix_is_the_key() {
        let router = Router::new(&[&KEYS]);
        let key = |path: &str| router.find(path).expect(path).1.get("key");
        assert_eq!(key("/v1/kv/keys/a/b%2Fc%00"), &b"a/b/c\0"[..]);
        assert_eq!(key("/v1/kv/keys/../x"), "../x");
        assert_eq!(key("/v1/kv/keys//"), "/");
        assert_eq!(key("/v1/kv/keys/"), "");
        for (path, kind) in [
            ("/v1/kv/keys/%x", ProblemKind::BadRequest),
            ("/v1/kv/keys", ProblemKind::UnknownRoute),
            ("/v1/kv/range/", ProblemKind::UnknownRoute),
            ("", ProblemKind::UnknownRoute),
            ("*", ProblemKind::UnknownRoute),
        ] {
            let result = router.find(path).map(|(path, _)| path.template);
            assert_eq!(result.expect_err(path).kind, kind, "{path}");
        }
    }

    #[test]
    fn a_404_suggests_the_nearest_route() {
        let router = Router::new(&[&KEYS]);
        let detail = |path| router.find(path).map(drop).expect_err(path).detail;
        for (path, nearest) in [
            ("/v1/kv/rnage", "/v1/kv/range"),
            ("/v1/kv/range/", "/v1/kv/range"),
            ("/v2/kv/key/a/b", "/v1/kv/keys/{key}"),
        ] {
            let expected = format!("no route for `{path}`; did you mean `{nearest}`?");
            assert!(detail(path).starts_with(&expected), "{}", detail(path));
        }
        assert!(!detail("/nothing/like/it").contains("did you mean"));
        let long = "/x".repeat(8000);
        assert!(detail(&long).len() < 300);
    }

    #[test]
    fn more_specific_routes_take_precedence() {
        let router = Router::new(&[&MADE_UP]);
        for (target, template, values) in [
            ("/a/new", "/a/new", &[][..]),
            ("/a/n%65w", "/a/{id}", &[("id", "new")]),
            ("/a/7", "/a/{id}", &[("id", "7")]),
            ("/a/7%2F8", "/a/{id}", &[("id", "7/8")]),
            ("/a/7/b", "/a/{id}/b", &[("id", "7")]),
            ("/a/7/c", "/a/{+rest}", &[("rest", "7/c")]),
            ("/a/", "/a/{+rest}", &[("rest", "")]),
            ("/a//b", "/a/{+rest}", &[("rest", "/b")]),
        ] {
            let (found, captured) = router.find(target).expect(target);
            assert_eq!(found.template, template, "{target}");
            let values: Vec<_> = values.iter().map(|(n, v)| (*n, Bytes::from(*v))).collect();
            assert_eq!(captured.0, values, "{target}");
        }
    }

    #[test]
    fn parameter_names_do_not_affect_precedence() {
        static NAMED: Service = Service {
            paths: &[path("/a/{id}/{x}"), path("/a/{name}/b")],
            ..Service::BARE
        };
        let router = Router::new(&[&NAMED]);
        let template = |path| router.route(path).map(|route| route.template);
        assert_eq!(template("/a/7/b"), Some("/a/{name}/b"));
        assert_eq!(template("/a/7/c"), Some("/a/{id}/{x}"));
        assert_eq!(template("/b/7/c"), None);
    }

    static TWICE: Service = Service {
        name: "twice",
        about: "",
        paths: &[path("/a/{id}"), path("/a/{name}")],
        ..Service::BARE
    };

    #[test]
    #[should_panic(expected = "duplicate route /a/{name}")]
    fn conflicting_routes_are_rejected() {
        Router::new(&[&TWICE]);
    }

    static NESTED: Service = Service {
        paths: &[
            path("/{x}/b"),
            path("/{+rest}"),
            path("/a/a/{x}"),
            path("/a/b/{x}:c"),
            path("/a/b/{x}/a"),
            path("/a/{x}/b"),
            path("/ab/{x}"),
            path("/b/a/b/{+rest}"),
            path("/b//{x}"),
        ],
        ..Service::BARE
    };

    proptest! {
        #[test]
        fn route_lookup_matches_a_linear_scan(path in "a?(/(a|b|ab|a:c|c|)){0,5}") {
            let patterns = Router::new(&[&NESTED]).patterns;
            let expected = patterns.iter().find_map(|(segments, route)| Some((route.template, matched(segments, &path)?)));
            let found = first_match(&patterns, &path, 0, path.split('/').skip(1));
            prop_assert_eq!(found.map(|(route, values)| (route.template, values)), expected);
        }

        #[test]
        fn arbitrary_paths_do_not_panic(path in "/?(v1/kv/keys/|v1|kv|healthz)?[/%a-z0-9.+ \\PC]{0,40}") {
            let _ = Router::new(&[&KEYS, &MADE_UP]).find(&path);
        }
    }
}
