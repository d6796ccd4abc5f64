//! The tables of models, their versions, files and prediction logs, and the commands that change them.
//!
//! `holdfast-models` has the handlers, and re-exports the stable items.
#![doc(hidden)]

pub mod apply;
pub mod mutant;
pub mod record;

use mutant::Mutant;
use record::{Blob, Changed, Model, Role, Share, Version};
