//! The bank book.
