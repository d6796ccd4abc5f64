//! Counts the events on standard input, as a measure of the reader's speed.

use holdfast_events::{Fault, Kind, Options, read};

fn main() -> Result<(), Fault> {
    let summary = read(
        Kind::Events,
        &mut std::io::stdin().lock(),
        &Options::default(),
        &mut |_| Ok(()),
    )?;
    println!("{summary:?}");
    Ok(())
}
