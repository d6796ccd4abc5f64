//! The URLs that a crawl finds and follows.

use holdfast_crawl::{imports, session_parameters};
use holdfast_crawl_state::{
    command::Kind,
    options::{Options, Scope},
    rules::Rules,
};
use url::Url;

#[test]
fn only_literal_imports_are_found() {
    let script = r#"import"./a.js";import{b}from'../b.js';export * from "/c.js";import( `./d.js` );
        import e from "bare"; import("./f/" + name); import(`./g/${name}`); Array.from("/h"); reimport("./i")"#;
    assert_eq!(
        Vec::from_iter(imports(script)),
        ["./a.js", "./d.js", "../b.js", "/c.js"]
    );
}

#[test]
fn ids_that_vary_between_links_are_not_session_ids() {
    let found = |ids: [&str; 2]| {
        let html = ids
            .map(|id| format!("<a href='/topic?t=1&sid={}'>", id.repeat(16)))
            .concat();
        let url = "http://forum.test/".parse().unwrap();
        session_parameters(&holdfast_web::page::parse(&html, &url, &Default::default()))
    };
    assert_eq!(found(["a1", "a1"]), ["sid"]);
    assert!(found(["a1", "b2"]).is_empty());
}

fn follows(scope: Scope, root: &str, url: &str) -> bool {
    let options = Options {
        scope: Some(scope),
        ..Options::default()
    };
    let rules = Rules::new(options, &[root.to_owned()]).expect("rules");
    rules
        .link(&Url::parse(url).expect("a URL"), Kind::Page, 1)
        .is_ok()
}

#[test]
fn scopes_match_on_host_label_and_path_segment_boundaries() {
    for (scope, root, url, expected) in [
        (Scope::Host, "https://a.org/x", "http://www.a.org/y", true),
        (Scope::Host, "https://www.a.org/", "https://a.org/", true),
        (Scope::Host, "https://a.org/", "https://a.org:8443/", false),
        (Scope::Host, "https://a.org/", "https://b.a.org/", false),
        (
            Scope::Domain,
            "https://www.a.org/",
            "https://c.b.a.org/",
            true,
        ),
        (Scope::Domain, "https://a.org/", "https://nota.org/", false),
        (
            Scope::Prefix,
            "https://a.org/docs",
            "https://a.org/docs/b",
            true,
        ),
        (
            Scope::Prefix,
            "https://a.org/docs/",
            "https://a.org/docs2",
            false,
        ),
        (
            Scope::Prefix,
            "https://a.org/docs/a.html",
            "https://a.org/docs/b",
            true,
        ),
        (Scope::Prefix, "https://a.org/", "https://a.org/b", true),
        (Scope::Any, "https://a.org/", "https://b.org/", true),
    ] {
        assert_eq!(
            follows(scope, root, url),
            expected,
            "{scope:?} {root} {url}"
        );
    }
}

#[test]
fn start_urls_are_normalized_or_rejected() {
    let checked = |url: &str| {
        Options {
            urls: vec![url.into()],
            ..Options::default()
        }
        .checked()
    };
    let urls = checked("Example.org/a?utm_source=x&b=1#c")
        .expect("it is one")
        .urls;
    assert_eq!(urls, ["https://example.org/a?b=1"]);
    for (url, part) in [
        ("ftp://a.org", "not an http"),
        ("https://u:p@a.org", "contains credentials"),
        ("htp://a.org", "did you mean"),
    ] {
        assert!(checked(url).expect_err(url).contains(part), "{url}");
    }
}
