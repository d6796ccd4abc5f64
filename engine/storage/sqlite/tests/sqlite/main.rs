//! Integration tests of the database.

mod checksums;
mod database;
