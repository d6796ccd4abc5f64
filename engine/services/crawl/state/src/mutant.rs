/// A planted bug, used to verify that the simulator detects it. Has an effect only when debug assertions are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The crawl delay in robots.txt is ignored.
    CrawlDelayIgnored,
    /// A new leader sends requests without waiting.
    TakeoverAtOnce,
    /// Each job paces a host independently.
    PacedByJob,
    /// `Retry-After` is ignored.
    RetryAfterIgnored,
    /// A server error for robots.txt is treated as allowing everything.
    RobotsErrorAllows,
    /// A resumed job fetches its start pages again.
    ResumeReseeds,
    /// Results that arrive after a pause are dropped.
    PauseDropsResults,
    /// A page is recorded before its links.
    PageBeforeLinks,
    /// URLs that differ only in their dates are not counted.
    CalendarEndless,
    /// A page that returned 304 is never revisited.
    UnchangedForgotten,
    /// Revisits are scheduled by the wall clock.
    WallClockSchedule,
}

impl Mutant {
    /// All planted bugs.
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
