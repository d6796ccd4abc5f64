//! Integration tests of the fuzz targets.

mod corpus;
mod mutate;
