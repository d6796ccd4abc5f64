//! Writes XML for the engine, and reads the engine's XML with a parser that it does not use.

use roxmltree::{Document, Node};

/// A path of local names below the root, and the text there. An attribute's path ends in `@name`.
pub type Leaf = (String, String);

/// Writes nested elements with `content` in the innermost.
pub fn element(path: &str, content: &str) -> String {
    path.rsplit('/').fold(content.to_owned(), |inner, name| {
        format!("<{name}>{inner}</{name}>")
    })
}

/// Returns the root's name and namespace, followed by all attributes and leaf elements in document order.
pub fn leaves(xml: &str) -> Result<Vec<Leaf>, String> {
    let document = Document::parse(xml).map_err(|error| format!("malformed XML: {error}"))?;
    let root = document.root_element();
    let namespace = root.tag_name().namespace().unwrap_or_default();
    let mut leaves = vec![(root.tag_name().name().to_owned(), namespace.to_owned())];
    collect(root, "", &mut leaves);
    Ok(leaves)
}

fn collect(parent: Node<'_, '_>, prefix: &str, leaves: &mut Vec<Leaf>) {
    for element in parent.children().filter(Node::is_element) {
        let path = format!("{prefix}{}", element.tag_name().name());
        for attribute in element.attributes() {
            let path = format!("{path}@{}", attribute.name());
            leaves.push((path, attribute.value().to_owned()));
        }
        match element.first_element_child() {
            Some(_) => collect(element, &format!("{path}/"), leaves),
            None => leaves.push((path, element.text().unwrap_or_default().to_owned())),
        }
    }
}
