//! The kinds of content that a document has, and their models.

use crate::{
    containers::{Container, Nested},
    editor::Editor,
    numbers::Numbers,
    shared::Shared,
    tree::Trees,
};
use holdfast_crdt::Shape;
use holdfast_sim::check::Violation;
use serde_json::Value;

/// A kind of content. Each seed edits a random subset.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    Text,
    Containers,
    Numbers,
    Xml,
    Shared,
    Trees,
    Nodes,
}

pub(crate) const CONTENTS: [Content; 7] = [
    Content::Text,
    Content::Containers,
    Content::Numbers,
    Content::Xml,
    Content::Shared,
    Content::Trees,
    Content::Nodes,
];

/// The models of the kinds of content that need to remember earlier edits.
pub(crate) struct Models {
    pub nested: Nested,
    pub numbers: Numbers,
    pub shared: Shared,
    pub trees: Trees,
}

impl Models {
    /// Makes one edit. Returns the container if it can be undone, with its contents before.
    pub fn edit(
        &mut self,
        editor: &mut Editor<'_>,
        content: Content,
    ) -> Result<Option<(Container, Value)>, Violation> {
        let container = match content {
            Content::Numbers => return self.numbers.edit(editor).map(|()| None),
            Content::Xml => return editor.edit_xml().map(|()| None),
            Content::Shared => return self.shared.edit(editor).map(|()| None),
            Content::Trees => return self.trees.edit(editor).map(|()| None),
            Content::Nodes => return editor.edit_nodes().map(|()| None),
            Content::Text => Container::root("text", Shape::Text),
            Content::Containers => {
                let roots = [("array", Shape::Array), ("map", Shape::Map)];
                let (root, shape) = *editor.rng.pick(&roots);
                let is_nested = editor.rng.chance(0.5);
                let nested = editor.pick_nested(&self.nested).filter(|_| is_nested);
                nested.unwrap_or(Container::root(root, shape))
            }
        };
        let before = container.read(editor.document());
        editor.edit_container(&container, &mut self.nested)?;
        Ok(Some((container, before)))
    }
}
