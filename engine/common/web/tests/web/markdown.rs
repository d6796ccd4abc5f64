//! Links and anchors of Markdown. The expected values are those of cmark-gfm and github-slugger.

use holdfast_web::{
    Page,
    markdown::{self, ID_PREFIX, UNDEFINED_REFERENCE},
    page::{self, Options},
};
use proptest::prelude::*;
use url::Url;

fn document() -> Url {
    Url::parse("http://a.test/README.md").expect("a URL")
}

fn parse(text: &str) -> Page {
    markdown::parse(text, &document(), &Options::default())
}

#[test]
fn heading_anchors_match_github() {
    let cases: [(&str, &[&str]); 15] = [
        ("# Tool [![CI](ci.svg)](ci)", &["tool-"]),
        ("# ![logo](a.png) Tool", &["-tool"]),
        ("# Use --all... \"now\"", &["use---all-now"]),
        ("# PUT /a/{name}", &["put-aname"]),
        ("# \u{2764}\u{fe0f} Thanks", &["\u{fe0f}-thanks"]),
        ("# x\u{b2} हिन्दी ΟΔΟΣ", &["x-हिन्दी-οδος"]),
        ("# `<b>` &amp; <i>c</i><!-- d -->", &["b--c"]),
        ("# Vec<T> $a_b$ ^c^", &["vec-a_b-c"]),
        ("<h2>\r\n  Raw\r\n</h2>\r\n\r\n# Raw", &["--raw", "raw"]),
        ("# A\n# A\n# A 1\n# A", &["a", "a-1", "a-1-1", "a-2"]),
        ("One\ntwo\n===", &["onetwo"]),
        ("# See http://a.test/__b__/c", &["see-httpatest__b__c"]),
        ("# A[^x]\n\n[^x]: b", &["a1", "fn-x"]),
        ("---\ntitle: A\n---\n# B", &["b"]),
        ("---\n# A\nB\n---", &["a", "b"]),
    ];
    for (text, expected) in cases {
        let page = parse(text);
        let names = page.fragments.names();
        let (prefixed, plain): (Vec<_>, Vec<_>) =
            names.partition(|name| name.starts_with(ID_PREFIX));
        assert_eq!(plain, expected, "{text:?}");
        assert_eq!(prefixed.len(), expected.len(), "{text:?}");
    }
}

#[test]
fn extracted_links_match_github() {
    let cases: [(&str, &[&str]); 14] = [
        ("a\n\n---\n[b](b)\n\n---\n", &["b"]),
        ("a[^1]\n\n[^1]: ibid.\n\n    [b](b)", &["b"]),
        ("$1 [a](a) 2$", &["a"]),
        ("Set <title> or <script>: [a](a)", &["a"]),
        ("<base href=/b/><template>\n\n[a](a)", &["a"]),
        ("![a [b](b)](c)", &["c"]),
        ("[a](b\\c.md)", &["b%5Cc.md"]),
        ("www.a.test/b, awww.b.test", &["http://www.a.test/b"]),
        ("HTTP://a.test/__b__/c&amp;", &["HTTP://a.test/__b__/c"]),
        ("**http://a.test/(b))**", &["http://a.test/(b)"]),
        ("_http://a.test_", &["http://a.test"]),
        (
            "https:// http://a_b.test/ xhttp://a.test [http://a.test]",
            &[],
        ),
        ("|a|b|\n|-|-|\n|http://a.test|c|", &["http://a.test"]),
        ("---\nhome: \"http://a.test/\"\n---\n", &["http://a.test/"]),
    ];
    for (text, expected) in cases {
        let links: Vec<String> = parse(text).links.into_iter().map(|link| link.raw).collect();
        assert_eq!(links, expected, "{text:?}");
    }
}

#[test]
fn undefined_references_are_links_without_a_target() {
    let page =
        parse("[a][b] [c][ok] [d][]\n\n[e] f[0][1] [g][h](i) `[j][k]` [l][^m] ![n][o]\n\n[ok]: p");
    let links: Vec<_> = page
        .links
        .iter()
        .map(|link| (link.line, link.column, &*link.raw))
        .collect();
    let expected = [
        (1, 1, "[a][b]"),
        (1, 8, "p"),
        (1, 16, "[d][]"),
        (3, 16, "i"),
        (3, 40, "![n][o]"),
    ];
    assert_eq!(links, expected);
    for link in &page.links {
        assert_eq!(link.target.is_err(), link.element == UNDEFINED_REFERENCE);
    }
}

#[test]
fn rel_shortlink_alone_is_ignored() {
    let html = r#"<link rel="shortlink" href="/?p=1"><link rel="shortlink canonical" href="/a">"#;
    let links = page::parse(html, &document(), &Options::default()).links;
    assert_eq!(
        links.iter().map(|link| &link.raw).collect::<Vec<_>>(),
        ["/a"]
    );
}

/// Fragments of Markdown syntax.
const FRAGMENTS: [&str; 32] = [
    "\n", "\r\n", "\n\n", " ", "\t", "# ", "> ", "- ", "---", "|", "[", "]", "![", "(", ")", "[]",
    "[^a]", ": ", "*", "__", "`", "\\", "<", ">", "<h1>", "<base", "&amp;", "http://", "www.", "a",
    "\u{e9}", "!!! ",
];

proptest! {
    #[test]
    fn links_are_numbered_in_source_order(fragments in prop::collection::vec(prop::sample::select(&FRAGMENTS[..]), 0..40)) {
        let text = fragments.concat();
        let links = parse(&text).links;
        prop_assert!(links.is_sorted_by_key(|link| (link.line, link.column)));
        for (link, ordinal) in links.iter().zip(0..) {
            prop_assert_eq!(link.ordinal, ordinal);
            prop_assert!((1..=text.lines().count()).contains(&(link.line as usize)));
        }
    }
}
