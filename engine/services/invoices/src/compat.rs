//! Traits that released types must keep.

impl std::panic::UnwindSafe for crate::render::Printer {}
impl std::panic::RefUnwindSafe for crate::render::Printer {}
