/// A planted bug in the client. Has an effect only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// Treats any redirect back to a URL as a loop, ignoring cookies set in between.
    LoopWithoutCookies,
    /// Measures the gap between two requests to an origin with the wall clock.
    GapByWallClock,
}
