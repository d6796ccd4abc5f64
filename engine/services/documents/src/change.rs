use holdfast_crdt::{
    Any, Edit, EditError, InvalidNode, MAX_DEPTH, Marks, Shape, TypeRef, Wins, is_node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A single change to a document. Positions are zero-based and count UTF-16 code units, as in JavaScript. An omitted
/// position means the end. A target is the name of a root, or the `id` of a nested node.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Change {
    /// Inserts a string into a text.
    Write {
        /// The text's name.
        #[serde(default = "in_text")]
        to: String,
        /// The position. Defaults to the end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<u32>,
        /// The string to insert.
        text: String,
        /// Rich-text marks, such as `{"bold": true}`. If omitted, the string inherits the marks at its position.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        marks: Option<Marks>,
    },
    /// Inserts values into an array, or nodes into an array, XML or a text.
    Insert {
        /// The array's name.
        #[serde(default = "in_array")]
        to: String,
        /// The position. Defaults to the end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<u32>,
        /// The values to insert.
        values: Vec<Value>,
    },
    /// Deletes a range from a text or an array.
    Delete {
        /// The name of the text or array.
        #[serde(default = "in_text")]
        from: String,
        /// The start of the range.
        at: u32,
        /// The length of the range.
        length: u32,
    },
    /// Sets a member of a map. `null` is an ordinary value.
    Set {
        /// The map's name.
        #[serde(default = "in_map")]
        of: String,
        /// The member's key.
        key: String,
        /// The new value.
        value: Value,
    },
    /// Removes a member from a map.
    Unset {
        /// The map's name.
        #[serde(default = "in_map")]
        of: String,
        /// The member's key.
        key: String,
    },
    /// Adds to a counter. Concurrent additions are all counted.
    Count {
        /// The counter's name.
        counter: String,
        /// The number to add.
        #[serde(default = "one")]
        by: i64,
    },
    /// Turns a flag on or off.
    Turn {
        /// The flag's name.
        flag: String,
        /// Whether to turn the flag on.
        on: bool,
        /// Whether the flag is strict. If a flag is turned on and off concurrently, a strict flag ends up off and any
        /// other flag on. Strict flags have a separate namespace.
        #[serde(default)]
        strict: bool,
    },
    /// Sets a register. Concurrently written values are all kept until the next write.
    Assign {
        /// The register's name.
        register: String,
        /// The new value.
        value: Value,
    },
    /// Adds an element to a set.
    Add {
        /// The set's name.
        to: String,
        /// The element.
        value: Value,
        /// Whether the set is strict. If an element is added and removed concurrently, the removal wins in a strict set
        /// and the addition in any other. Strict sets have a separate namespace.
        #[serde(default)]
        strict: bool,
    },
    /// Removes an element from a set.
    Remove {
        /// The set's name.
        from: String,
        /// The element.
        value: Value,
        /// Whether the set is strict.
        #[serde(default)]
        strict: bool,
    },
    /// Inserts a node into a tree, moves it, or changes its value. Omitted fields are left unchanged.
    #[serde(rename = "place")]
    PutNode {
        /// The tree's name.
        r#in: String,
        /// The node's ID in the tree.
        id: String,
        /// The new parent, or `null` for the root.
        #[serde(
            default,
            deserialize_with = "deserialize_some",
            skip_serializing_if = "Option::is_none"
        )]
        under: Option<Option<String>>,
        /// The node's position among its siblings.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<u32>,
        /// The node's value.
        #[serde(
            default,
            deserialize_with = "deserialize_some",
            skip_serializing_if = "Option::is_none"
        )]
        value: Option<Value>,
    },
    /// Deletes a tree node and all its descendants.
    Prune {
        /// The tree's name.
        r#in: String,
        /// The node's ID in the tree.
        id: String,
    },
}

/// Deserializes a field for which `null` differs from a missing value.
fn deserialize_some<'a, T: Deserialize<'a>, D: Deserializer<'a>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

fn one() -> i64 {
    1
}

fn in_text() -> String {
    "text".to_owned()
}

fn in_array() -> String {
    "array".to_owned()
}

fn in_map() -> String {
    "map".to_owned()
}

fn wins(strict: bool) -> Wins {
    if strict {
        Wins::Removal
    } else {
        Wins::Addition
    }
}

/// Returns the nesting depth of a value's arrays and objects.
fn depth(value: &Any) -> usize {
    let deepest = match value {
        Any::Array(elements) => elements.iter().map(depth).max(),
        Any::Object(members) => members.iter().map(|(_, member)| depth(member)).max(),
        _ => None,
    };
    deepest.map_or(0, |deepest| deepest + 1)
}

/// The reason why a change cannot be applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error(
        "a value is nested more than {MAX_DEPTH} levels deep: flatten it, or store it as a string"
    )]
    TooDeep,
    #[error(
        "`{name}` is reserved for counters, flags, registers, sets and trees: change them with `count`, `turn`, \
         `assign`, `add`, `remove`, `place` and `prune`"
    )]
    Reserved { name: String },
    #[error("node `{name}` not found")]
    NodeNotFound { name: String },
    #[error("wrong type for `{name}`: expected {expected}, found {article} {found}")]
    WrongType {
        name: String,
        expected: String,
        article: &'static str,
        found: String,
    },
    #[error("out of range: `{name}` has length {length}")]
    OutOfRange { name: String, length: u32 },
    #[error(transparent)]
    Node(#[from] InvalidNode),
    #[error(transparent)]
    Edit(EditError),
}

impl Change {
    /// Returns whether the change only removes content.
    pub(crate) fn only_removes(&self) -> bool {
        matches!(
            self,
            Change::Delete { .. }
                | Change::Unset { .. }
                | Change::Remove { .. }
                | Change::Prune { .. }
        )
    }

    /// Returns the values that this change stores in Yjs' binary encoding.
    fn values(&self) -> &[Value] {
        match self {
            Change::Insert { values, .. } => values,
            Change::Set { value, .. } | Change::Assign { value, .. } => std::slice::from_ref(value),
            Change::PutNode { value, .. } => value.as_slice(),
            _ => &[],
        }
    }

    pub(crate) fn apply(&self, edit: &mut Edit<'_>) -> Result<(), ChangeError> {
        if self
            .values()
            .iter()
            .any(|value| depth(&value.into()) > MAX_DEPTH)
        {
            return Err(ChangeError::TooDeep);
        }

        let (name, result) = match self {
            Change::Write {
                to,
                at,
                text,
                marks,
            } => {
                let (target, end) = resolve_target(edit, to, Some(Shape::Text))?;
                let at = at.unwrap_or(end);
                let result = match marks {
                    None => edit.write(&target, at, text),
                    Some(marks) => edit.write_marked(&target, at, text, marks),
                };
                (to, result)
            }
            Change::Insert { to, at, values } if values.iter().any(is_node) => {
                let (target, end) = resolve_target(edit, to, None)?;
                for (value, offset) in values.iter().zip(0..) {
                    let at = at.unwrap_or(end).saturating_add(offset);
                    edit.push_node(&target, at, value)?;
                }
                return Ok(());
            }
            Change::Insert { to, at, values } => {
                let (target, end) = resolve_target(edit, to, Some(Shape::Array))?;
                let values: Vec<Any> = values.iter().map(Any::from).collect();
                (to, edit.push(&target, at.unwrap_or(end), &values))
            }
            Change::Delete { from, at, length } => {
                let (target, _) = resolve_target(edit, from, None)?;
                (from, edit.delete(&target, *at, *length))
            }
            Change::Set { of, key, value } => {
                let (target, _) = resolve_target(edit, of, Some(Shape::Map))?;
                return Ok(edit.set_node(&target, key, value)?);
            }
            Change::Unset { of, key } => {
                let (target, _) = resolve_target(edit, of, Some(Shape::Map))?;
                (of, edit.unset(&target, key))
            }
            Change::Count { counter, by } => (counter, edit.count(counter, *by)),
            Change::Turn { flag, on, strict } => {
                edit.turn(flag, *on, wins(*strict));
                return Ok(());
            }
            Change::Assign { register, value } => {
                edit.assign(register, value);
                return Ok(());
            }
            Change::Add { to, value, strict } => {
                edit.add(to, value, wins(*strict));
                return Ok(());
            }
            Change::Remove {
                from,
                value,
                strict,
            } => {
                edit.remove(from, value, wins(*strict));
                return Ok(());
            }
            Change::PutNode {
                r#in,
                id,
                under,
                at,
                value,
            } => {
                let placed = put_node(edit, r#in, id, under.as_ref(), *at, value.as_ref());
                (r#in, placed)
            }
            Change::Prune { r#in, id } => (r#in, edit.prune(r#in, id)),
        };
        result.map_err(|error| match error {
            EditError::TooFar { length } => ChangeError::OutOfRange {
                name: name.clone(),
                length,
            },
            error => ChangeError::Edit(error),
        })
    }
}

/// Returns the location and length of the named text, array or map. Fails if it has a different type.
fn resolve_target(
    edit: &Edit<'_>,
    name: &str,
    shape: Option<Shape<'_>>,
) -> Result<(TypeRef, u32), ChangeError> {
    if edit.document().shared(name).is_some() {
        return Err(ChangeError::Reserved {
            name: name.to_owned(),
        });
    }
    let nested = TypeRef::parse_id(name).filter(|_| edit.document().shape_of(name).is_none());
    let target = nested.unwrap_or_else(|| TypeRef::from(name));
    let known = edit.document().shape_at(&target);
    if known.is_none() && matches!(target, TypeRef::Unit(_)) {
        return Err(ChangeError::NodeNotFound {
            name: name.to_owned(),
        });
    }
    // Any nested type can have attributes, and so can a root that holds XML.
    let has_attributes = matches!(target, TypeRef::Unit(_)) || known == Some(Shape::XmlFragment);
    let is_attribute = shape == Some(Shape::Map) && has_attributes;
    if let (Some(known), Some(shape)) = (known, shape)
        && known != shape
        && (known, shape) != (Shape::XmlText, Shape::Text)
        && !is_attribute
    {
        let article = if known == Shape::Array { "an" } else { "a" };
        return Err(ChangeError::WrongType {
            name: name.to_owned(),
            expected: shape.to_string(),
            article,
            found: known.to_string(),
        });
    }
    let length = edit.document().length(&target);
    Ok((target, length))
}

/// Creates or moves a tree node, or sets its value.
fn put_node(
    edit: &mut Edit<'_>,
    tree: &str,
    id: &str,
    under: Option<&Option<String>>,
    at: Option<u32>,
    value: Option<&Value>,
) -> Result<(), EditError> {
    let known = edit.parent(tree, id);
    if known.is_none() || under.is_some() || at.is_some() {
        let under = under.cloned().or(known).flatten();
        edit.move_node(tree, id, under.as_deref(), at)?;
    }
    value.map_or(Ok(()), |value| edit.label(tree, id, value))
}
