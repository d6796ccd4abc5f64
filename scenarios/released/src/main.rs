//! The program that was written against version 16.

include!(concat!(env!("OUT_DIR"), "/version_16.rs"));

fn main() {
    version_16::run();
}
