//! Counts the events on standard input, to benchmark the reader.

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
