/// A bug that the simulator plants, to find out whether it would find it. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The crawl delay of robots.txt is not kept.
    CrawlDelayIgnored,
    /// A new leader asks hosts at once.
    TakeoverAtOnce,
    /// Each job paces a host by itself.
    PacedByJob,
    /// `Retry-After` is not kept.
    RetryAfterIgnored,
    /// A robots.txt that answers with a server error allows everything.
    RobotsErrorAllows,
    /// A job that is resumed fetches its start pages again.
    ResumeReseeds,
    /// Results that arrive after a pause are dropped.
    PauseDropsResults,
    /// A page is recorded before its links.
    PageBeforeLinks,
    /// URLs that differ only in their dates are not counted.
    CalendarEndless,
    /// A page that has answered 304 is never visited again.
    UnchangedForgotten,
    /// Revisits are scheduled by the wall clock.
    WallClockSchedule,
}

impl Mutant {
    /// All of them.
    pub const ALL: [Mutant; 11] = [
        Mutant::CrawlDelayIgnored,
        Mutant::TakeoverAtOnce,
        Mutant::PacedByJob,
        Mutant::RetryAfterIgnored,
        Mutant::RobotsErrorAllows,
        Mutant::ResumeReseeds,
        Mutant::PauseDropsResults,
        Mutant::PageBeforeLinks,
        Mutant::CalendarEndless,
        Mutant::UnchangedForgotten,
        Mutant::WallClockSchedule,
    ];
}
