//! Nested content in its lossless JSON form, which must read back as it was written.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect, expect_json};
use holdfast_crdt::{Document, TypeRef};
use serde_json::{Value, json};

const ROOT: &str = "nodes";
const KEYS: [&str; 3] = ["a", "b", "c"];
const MAX_DEPTH: u32 = 3;

/// Returns a root as a node, without the ids of its nested types.
pub(crate) fn anonymous_node(document: &Document, root: &str) -> Value {
    fn remove_ids(value: &mut Value) {
        match value {
            Value::Array(elements) => elements.iter_mut().for_each(remove_ids),
            Value::Object(fields) => {
                if fields.contains_key("$yjs") {
                    fields.remove("id");
                }
                fields.values_mut().for_each(remove_ids);
            }
            _ => {}
        }
    }
    let mut node = document.node(root).unwrap_or_default();
    remove_ids(&mut node);
    node
}

fn invalid_nodes() -> [Value; 8] {
    [
        json!({"$yjs": "value", "value": 1, "name": "x"}),
        json!({"$yjs": "value"}),
        json!({"$yjs": "element"}),
        json!({"$yjs": "map", "children": []}),
        json!({"$yjs": "array", "children": {}}),
        json!({"$yjs": "array", "children": [1, {"$yjs": "list"}]}),
        json!({"$yjs": "fragment", "children": [1]}),
        json!({"$yjs": "text", "delta": [{"insert": "a"}, {"retain": 1}]}),
    ]
}

impl Editor<'_> {
    /// Sets a member of the root to a node, or inserts a child into the node that it has.
    pub fn edit_nodes(&mut self) -> Checked {
        let key = *self.rng.pick(&KEYS);
        let mut expected = anonymous_node(self.document(), ROOT)["members"][key].clone();
        let root = self.document().node(ROOT).unwrap_or_default();
        let nested = root["members"][key]["id"]
            .as_str()
            .and_then(TypeRef::parse_id);
        let nested = nested.filter(|_| expected["children"].is_array() && self.rng.chance(0.5));

        let is_valid = self.rng.chance(0.9);
        let node = if is_valid {
            self.draw_node(0)
        } else {
            self.rng.pick(&invalid_nodes()).clone()
        };
        let (is_accepted, result) = if let Some(type_ref) = nested {
            self.log
                .call(|| format!("{ROOT}.{key}: insert {node} at 0"));
            let is_xml = matches!(node["$yjs"].as_str(), Some("element" | "xml_text" | "hook"));
            let is_accepted = is_valid && (is_xml || expected["$yjs"] == "array");
            if let Some(children) = expected["children"].as_array_mut().filter(|_| is_accepted) {
                children.insert(0, node.clone());
            }
            (is_accepted, self.edit.push_node(&type_ref, 0, &node))
        } else {
            self.log.call(|| format!("{ROOT}: set {key:?} to {node}"));
            if is_valid {
                expected = node.clone();
            }
            (is_valid, self.edit.set_node(&ROOT.into(), key, &node))
        };

        expect(
            "refusal",
            "whether the node is accepted",
            &is_accepted,
            &result.is_ok(),
        )?;
        let got = anonymous_node(self.document(), ROOT);
        expect_json(LOCAL_EFFECT, key, &expected, &got["members"][key])
    }

    fn draw_node(&mut self, depth: u32) -> Value {
        let kinds = if depth < MAX_DEPTH { 8 } else { 2 };
        match self.rng.range(0, kinds) {
            0 => self.draw_value().0,
            1 => json!({"$yjs": "value", "value": {"$yjs": self.step}}),
            2 | 3 => {
                json!({"$yjs": "array", "children": self.draw_list(|editor| editor.draw_node(depth + 1))})
            }
            4 => {
                let values = self.draw_list(|editor| editor.draw_node(depth + 1));
                json!({"$yjs": "map", "members": Value::from_iter(KEYS.into_iter().zip(values))})
            }
            5 => json!({"$yjs": "text", "delta": self.draw_delta(depth)}),
            6 => {
                json!({"$yjs": "fragment", "children": self.draw_list(|editor| editor.draw_xml(depth + 1))})
            }
            _ => self.draw_xml(depth),
        }
    }

    fn draw_xml(&mut self, depth: u32) -> Value {
        match self.rng.range(0, if depth < MAX_DEPTH { 3 } else { 1 }) {
            0 => json!({"$yjs": "hook", "name": "chart", "members": {"kind": self.step}}),
            1 => json!({"$yjs": "xml_text", "delta": self.draw_delta(depth)}),
            _ => {
                let children = self.draw_list(|editor| editor.draw_xml(depth + 1));
                json!({"$yjs": "element", "name": "p", "members": {"class": "note"}, "children": children})
            }
        }
    }

    /// Draws spans of which no two can be merged.
    fn draw_delta(&mut self, depth: u32) -> Vec<Value> {
        let mut spans = vec![
            json!({"insert": "plain 🙂"}),
            json!({"insert": "bold", "attributes": {"b": true}}),
            json!({"insert": "link", "attributes": {"a": {"href": "u"}, "b": true}}),
            json!({"insert": {"image": self.step}, "attributes": {"width": 2}}),
            json!({"insert": {"$yjs": "value", "value": "an embedded string"}}),
            json!({"insert": self.draw_xml(depth + 1)}),
        ];
        self.rng.shuffle(&mut spans);
        spans.truncate(self.rng.range(0, 5) as usize);
        spans
    }

    fn draw_list(&mut self, mut draw: impl FnMut(&mut Self) -> Value) -> Vec<Value> {
        (0..self.rng.range(0, 4)).map(|_| draw(self)).collect()
    }
}
