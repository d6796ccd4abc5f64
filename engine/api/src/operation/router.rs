//! Finds the route of a request path.

use crate::{
    operation::table::{Path, PathValues, Routes},
    protocol::{
        problem::{Problem, ProblemKind},
        query::percent_decode,
    },
};
use http::{HeaderValue, Method, header};

/// Matches request paths against the route table. The most specific match wins.
pub struct Router {
    root: Node,
    routes: Vec<&'static Path>,
}

/// The routes whose templates start with the same literal segments.
#[derive(Default)]
struct Node {
    /// The route whose template has no other segments.
    exact: Option<&'static Path>,
    /// The routes that continue with a literal. There are few, and most differ in length, so a scan is the fastest search.
    children: Vec<(&'static str, Node)>,
    /// The routes that continue with a parameter, with the rest of their templates. They are sorted by shape.
    patterns: Vec<(Vec<Segment>, &'static Path)>,
}

/// A route, the segments of its template from the first parameter on, and the part of the path that they match.
type Match<'r, 'p> = (&'static Path, &'r [Segment], &'p str);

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
    pub fn new(services: &[&'static Routes]) -> Router {
        let paths = services.iter().flat_map(|service| service.all_paths());
        let routes: Vec<_> = paths.collect();
        let mut root = Node::default();
        for route in &routes {
            root.add(&segments(route.template), route);
        }
        Router { root, routes }
    }

    /// Returns the route that matches `path`, and its parameter values.
    pub fn find(&self, path: &str) -> Result<(&'static Path, PathValues), Problem> {
        let (route, segments, rest) = self.lookup(path).ok_or_else(|| self.not_found(path))?;
        let values = parameters(segments, rest);
        let values = values.map(|(name, text)| Ok((name, percent_decode(text)?)));
        Ok((route, PathValues(values.collect::<Result<_, Problem>>()?)))
    }

    /// Returns the route that matches `path`. Unlike [`Router::find`], a miss is cheap: it suggests no similar route.
    pub fn route(&self, path: &str) -> Option<&'static Path> {
        self.lookup(path).map(|(route, ..)| route)
    }

    fn lookup<'p>(&self, path: &'p str) -> Option<Match<'_, 'p>> {
        self.root.find(path.strip_prefix('/')?)
    }

    /// Returns the 404 for `path`, with the most similar route if one is close.
    fn not_found(&self, path: &str) -> Problem {
        let nearest = self
            .routes
            .iter()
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

impl Node {
    /// Adds a route whose template continues with `segments`.
    fn add(&mut self, segments: &[Segment], route: &'static Path) {
        let template = route.template;
        match segments {
            [] => {
                let before = self.exact.replace(route);
                assert!(before.is_none(), "duplicate route {template}");
            }
            [Segment::Literal(text), rest @ ..] => {
                let index = self.children.iter().position(|(name, _)| name == text);
                let index = index.unwrap_or_else(|| {
                    self.children.push((text, Node::default()));
                    self.children.len() - 1
                });
                self.children[index].1.add(rest, route);
            }
            _ => {
                let found = self
                    .patterns
                    .binary_search_by_key(&shape(segments), |(other, _)| shape(other));
                let Err(index) = found else {
                    panic!("duplicate route {template}");
                };
                self.patterns.insert(index, (segments.to_vec(), route));
            }
        }
    }

    /// Finds the route of a path that continues with `rest`, which is at least one segment.
    fn find<'p>(&self, rest: &'p str) -> Option<Match<'_, 'p>> {
        let (first, after) = split_segment(rest);
        let child = self.children.iter().find(|(name, _)| *name == first);
        let literal = child.and_then(|(_, child)| match after {
            Some(after) => child.find(after),
            None => child.exact.map(|route| (route, &[][..], "")),
        });
        literal.or_else(|| {
            let mut patterns = self.patterns.iter();
            let (segments, route) = patterns.find(|(segments, _)| is_match(segments, rest))?;
            Some((*route, &segments[..], rest))
        })
    }
}

/// Parses a template.
fn segments(template: &'static str) -> Vec<Segment> {
    let inner = template
        .strip_prefix('/')
        .expect("a template starts with /");
    let segments: Vec<Segment> = inner.split('/').map(Segment::of).collect();
    let rest = segments
        .iter()
        .position(|segment| matches!(segment, Segment::Rest(_)));
    assert!(
        rest.is_none_or(|index| index + 1 == segments.len()),
        "{template} has segments after its catch-all parameter"
    );
    segments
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

/// Splits off the first segment. Segments are short, so this is faster than the vectorised search of `split_once`.
fn split_segment(text: &str) -> (&str, Option<&str>) {
    match text.bytes().position(|byte| byte == b'/') {
        Some(index) => (&text[..index], Some(&text[index + 1..])),
        None => (text, None),
    }
}

/// Whether `segments` match all of `text`.
fn is_match(segments: &[Segment], text: &str) -> bool {
    let mut rest = Some(text);
    for segment in segments {
        let Some((text, after)) = rest.map(split_segment) else {
            return false;
        };
        let is_match = match segment {
            Segment::Literal(literal) => *literal == text,
            Segment::Suffixed(_, suffix) => text.len() > suffix.len() && text.ends_with(suffix),
            Segment::One(_) => !text.is_empty(),
            Segment::Rest(_) => return true,
        };
        if !is_match {
            return false;
        }
        rest = after;
    }
    rest.is_none()
}

/// Returns the names and undecoded values of the parameters in `text`, which `segments` must match.
fn parameters<'p>(
    segments: &[Segment],
    mut text: &'p str,
) -> impl Iterator<Item = (&'static str, &'p str)> {
    segments.iter().filter_map(move |segment| {
        let rest = text;
        let (first, after) = split_segment(rest);
        text = after.unwrap_or_default();
        match *segment {
            Segment::Literal(_) => None,
            Segment::Suffixed(name, suffix) => Some((name, first.strip_suffix(suffix)?)),
            Segment::One(name) => Some((name, first)),
            Segment::Rest(name) => Some((name, rest)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proptest::prelude::*;

    static MADE_UP: Routes = Routes {
        name: "made-up",
        about: "",
        paths: &[
            path("/a/{+rest}"),
            path("/a/{id}"),
            path("/a/{id}/b"),
            path("/a/new"),
        ],
        ..Routes::BARE
    };

    const fn path(template: &'static str) -> Path {
        Path {
            template,
            label: "",
            parameters: &[],
            operations: &[],
        }
    }

    static KEYS: Routes = Routes {
        name: "keys",
        about: "",
        paths: &[path("/v1/kv/keys/{+key}"), path("/v1/kv/range")],
        ..Routes::BARE
    };

    #[test]
    fn a_suffix_selects_its_own_route() {
        static MODELS: Routes = Routes {
            paths: &[path("/m/{name}"), path("/m/{name}:predict")],
            ..Routes::BARE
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
        static NAMED: Routes = Routes {
            paths: &[path("/a/{id}/{x}"), path("/a/{name}/b")],
            ..Routes::BARE
        };
        let router = Router::new(&[&NAMED]);
        let template = |path| router.route(path).map(|route| route.template);
        assert_eq!(template("/a/7/b"), Some("/a/{name}/b"));
        assert_eq!(template("/a/7/c"), Some("/a/{id}/{x}"));
        assert_eq!(template("/b/7/c"), None);
    }

    static TWICE: Routes = Routes {
        name: "twice",
        about: "",
        paths: &[path("/a/{id}"), path("/a/{name}")],
        ..Routes::BARE
    };

    #[test]
    #[should_panic(expected = "duplicate route /a/{name}")]
    fn conflicting_routes_are_rejected() {
        Router::new(&[&TWICE]);
    }

    static NESTED: Routes = Routes {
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
        ..Routes::BARE
    };

    proptest! {
        #[test]
        fn route_lookup_matches_a_linear_scan(path in "a?(/(a|b|ab|a:c|c|)){0,5}") {
            let mut routes: Vec<_> = NESTED.all_paths().map(|route| route.template).collect();
            routes.sort_by_key(|template| shape(&segments(template)));
            let matches = |template: &&'static str| path.strip_prefix('/').is_some_and(|rest| is_match(&segments(template), rest));
            let found = Router::new(&[&NESTED]).route(&path).map(|route| route.template);
            prop_assert_eq!(found, routes.into_iter().find(matches));
        }

        #[test]
        fn arbitrary_paths_do_not_panic(path in "/?(v1/kv/keys/|v1|kv|healthz)?[/%a-z0-9.+ \\PC]{0,40}") {
            let _ = Router::new(&[&KEYS, &MADE_UP]).find(&path);
        }
    }
}
