//! Checks of what a replica derives from its document without changing it: its JSON, and a restored version.

use crate::{
    editor::{Checked, LOCAL_EFFECT, expect, expect_json},
    nodes::anonymous_node,
};
use holdfast_crdt::{Content, Document};
use serde_json::{Value, json};

fn roots(document: &Document) -> impl Iterator<Item = &str> {
    let names = document.roots().map(|(name, _)| name);
    names.filter(|name| document.shape_of(name).is_some())
}

fn nodes(document: &Document) -> Value {
    roots(document)
        .map(|name| (name, anonymous_node(document, name)))
        .collect()
}

/// Restores an earlier state on a copy, and applies that edit to another copy. `author` must be new.
pub(crate) fn check_restore(document: &Document, earlier: &Document, author: u64) -> Checked {
    let mut restored = document.clone();
    let mut edit = restored.edit(author);
    edit.restore_from(document);
    let update = edit.finish();
    expect(
        LOCAL_EFFECT,
        "the update that restores the current state",
        &None,
        &update,
    )?;

    let mut edit = restored.edit(author);
    edit.restore_from(earlier);
    let update = edit.finish();
    restored.check();
    expect_json(
        LOCAL_EFFECT,
        "the restored document",
        &nodes(earlier),
        &nodes(&restored),
    )?;

    let mut twin = document.clone();
    let applied = update.iter().try_for_each(|update| twin.apply(update));
    expect(
        "refusal",
        "the result of applying a restore",
        &Ok(()),
        &applied,
    )?;
    expect_json(
        "equal-state",
        "a replica after a restore",
        &nodes(&restored),
        &nodes(&twin),
    )
}

fn plain(content: &Content) -> Value {
    match content {
        Content::Array(elements) => elements.iter().map(plain).collect(),
        Content::Map(members) => members
            .iter()
            .map(|(key, content)| (key, plain(content)))
            .collect(),
        other => json!(format!("{other:?}")),
    }
}

/// Checks that the JSON which is streamed equals the content that is read.
pub(crate) fn check_json(document: &Document) -> Checked {
    roots(document).try_for_each(|root| {
        let mut bytes = Vec::new();
        document.write_json(root, &mut bytes, |content, out| {
            out.extend(plain(content).to_string().bytes())
        });
        let got = serde_json::from_slice(&bytes)
            .unwrap_or_else(|_| json!(String::from_utf8_lossy(&bytes)));
        let expected = document
            .read_escaped(root)
            .as_ref()
            .map_or(Value::Null, plain);
        expect_json(
            "equal-state",
            &format!("the JSON of {root}"),
            &expected,
            &got,
        )
    })
}
