//! Converts a text, Markdown or HTML file into one document.

use super::{Record, Records, extension, text_mapping};
use holdfast_fulltext::{options::excerpt, source::object};
use html5gum::{DefaultEmitter, Token, Tokenizer};
use serde_json::{Value, json};

pub(super) fn read(name: &str, text: &str) -> Records<'static> {
    let (title, text) = match extension(name).as_str() {
        "html" | "htm" | "xhtml" => of_html(text),
        "md" | "markdown" => {
            let title = text
                .lines()
                .find_map(|line| line.strip_prefix("# ").or(line.strip_prefix("title:")));
            (
                title
                    .unwrap_or_default()
                    .trim_matches([' ', '"'])
                    .to_owned(),
                text.to_owned(),
            )
        }
        _ => (String::new(), text.to_owned()),
    };
    let title = title
        .lines()
        .chain(text.lines())
        .map(str::trim)
        .find(|line| !line.is_empty())
        .map(excerpt)
        .unwrap_or_default();
    let source = object(
        [("path", name), ("title", &title), ("text", &text)]
            .map(|(name, text)| (name, Value::from(text).to_string())),
    );
    let mappings = [
        ("path", json!({"type": "keyword"})),
        ("title", text_mapping()),
        ("text", json!({"type": "text"})),
    ];
    Records {
        mappings: mappings
            .map(|(name, mapping)| (name.to_owned(), mapping))
            .into(),
        warnings: Vec::new(),
        records: Box::new(
            [Record {
                line: 1,
                id: Some(name.to_owned()),
                source: Ok(source),
            }]
            .into_iter(),
        ),
    }
}

/// Returns the title and the visible text.
fn of_html(html: &str) -> (String, String) {
    let mut emitter = DefaultEmitter::default();
    emitter.naively_switch_states(true);
    let mut title = String::new();
    let mut text = String::new();
    let mut within = Vec::new();
    for Ok(token) in Tokenizer::new_with_emitter(html, emitter) {
        let tag = match token {
            Token::StartTag(tag) => {
                within = tag.name.to_vec();
                tag.name
            }
            Token::EndTag(tag) => {
                within.clear();
                tag.name
            }
            Token::String(letters)
                if !matches!(&within[..], b"script" | b"style" | b"noscript") =>
            {
                if within == b"title" {
                    &mut title
                } else {
                    &mut text
                }
                .push_str(&String::from_utf8_lossy(&letters));
                continue;
            }
            _ => continue,
        };
        if !matches!(
            &tag[..],
            b"b" | b"code" | b"em" | b"i" | b"span" | b"strong" | b"sub" | b"sup" | b"u" | b"wbr"
        ) {
            text.push(' ');
        }
    }
    [title, text]
        .map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "))
        .into()
}
