//! Deprecated aliases for released names.

use crate::{Edit, EditError};

#[doc(hidden)]
#[deprecated(note = "renamed to `Content`")]
pub use crate::Content as Held;

#[doc(hidden)]
#[deprecated(note = "renamed to `Span`")]
pub use crate::Span as Piece;

#[doc(hidden)]
#[deprecated(note = "renamed to `TypeRef`")]
pub use crate::TypeRef as Place;

impl Edit<'_> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `move_node`")]
    pub fn place(
        &mut self,
        tree: &str,
        id: &str,
        under: Option<&str>,
        position: Option<u32>,
    ) -> Result<(), EditError> {
        self.move_node(tree, id, under, position)
    }
}
