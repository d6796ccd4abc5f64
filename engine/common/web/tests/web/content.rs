//! The main text and the headings of a page.

use holdfast_web::page::{Content, Options, read_with_content};
use proptest::prelude::*;
use url::Url;

fn content(html: &str) -> Content {
    let url = Url::parse("https://h/").unwrap();
    read_with_content(
        html.as_bytes(),
        Some("text/html; charset=utf-8"),
        &url,
        &Options::default(),
    )
    .content
    .unwrap()
}

#[test]
fn main_text_excludes_navigation_and_boilerplate() {
    for (html, expected) in [
        (
            "<header>Site</header><nav>Menu</nav><p>Own<aside>Ad</aside><footer>Imprint",
            "Own",
        ),
        (
            "Banner<main><header>Title</header><nav>Menu</nav>Own</main>After",
            "Title Own",
        ),
        ("<div class=sidebar><div role=main>Own</div></div>", "Own"),
        (
            "<article><aside>Note</aside></article><div role=navigation>Menu</div>",
            "Note",
        ),
        (
            "<ul><li class=menu>Menu<li>Own</ul><section id=navigation>Ships</section>",
            "Own Ships",
        ),
        (
            "<div class='x navheader'><a href=/>Up</a></div>thermo&shy;stat",
            "thermostat",
        ),
        ("<nav>Nothing else</nav><main></main>", "Nothing else"),
    ] {
        assert_eq!(content(html).main_text(), expected, "{html}");
    }
}

#[test]
fn long_prose_is_retained_despite_a_boilerplate_class() {
    let words = "word ".repeat(100);
    let html =
        format!("Own<div class=sidebar>{words}</div><div class=toc><a href=/>{words}</a></div>");
    assert_eq!(content(&html).main_text(), format!("Own {}", words.trim()));
}

#[test]
fn headings_and_terms_are_collected() {
    let html = "<nav><h2>Menu</h2></nav><h1>A <b>b</b><a class=headerlink href=#>¶</a></h1>text<dl><dt>c<dd>d<dt>e</dl>";
    assert_eq!(Vec::from_iter(content(html).headings()), ["A b", "c", "e"]);
}

proptest! {
    #[test]
    fn main_text_is_a_subsequence_of_the_full_text_for_any_nesting(
        html in "(</?(main|nav|h1|dt|dd|p|div|a|article|footer)( class=menu| href=/| role=main)?>|é|word| ){0,40}"
    ) {
        let content = content(&html);
        let mut full = content.text.chars();
        prop_assert!(content.main_text().chars().all(|letter| letter == ' ' || full.any(|other| other == letter)));
        prop_assert!(content.headings().all(|heading| content.main_text().contains(heading)));
    }
}
