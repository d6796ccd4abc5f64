//! The rule by which a service pauses irreversible work, such as payments. Each service stores its own state.

/// The clock readings that are plausible, relative to the last time that a leader recorded. The unit is the caller's.
#[derive(Clone, Copy, Debug)]
pub struct ClockWindow {
    /// How far the clock may be behind.
    pub behind: i64,
    /// How far it may be ahead.
    pub ahead: i64,
}

impl ClockWindow {
    /// Returns whether `now` is in the window around `recorded`, including its bounds.
    pub fn contains(self, recorded: i64, now: i64) -> bool {
        (recorded - self.behind..=recorded + self.ahead).contains(&now)
    }
}

/// The conditions that pause work. `T` is the service's type for a time.
#[derive(Clone, Copy, Debug)]
pub struct PauseConditions<T> {
    /// Whether work has not resumed since a restore or a recovery.
    pub is_restored: bool,
    /// The last recorded time, if the clock is outside the [`ClockWindow`] around it.
    pub clock_jumped_from: Option<T>,
    /// Whether the operator has paused the work.
    pub is_paused_by_operator: bool,
}

/// The cause of a pause that is reported to the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseCause<T> {
    /// A restore or a recovery.
    Restore,
    /// The clock is outside its window.
    ClockJump {
        /// The last recorded time.
        recorded: T,
    },
    /// The operator's command.
    Operator,
}

impl<T> PauseConditions<T> {
    /// Returns the cause that takes precedence, or `None` if work may proceed.
    pub fn cause(self) -> Option<PauseCause<T>> {
        if self.is_restored {
            Some(PauseCause::Restore)
        } else if let Some(recorded) = self.clock_jumped_from {
            Some(PauseCause::ClockJump { recorded })
        } else {
            self.is_paused_by_operator.then_some(PauseCause::Operator)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_includes_its_bounds() {
        let window = ClockWindow {
            behind: 2,
            ahead: 10,
        };
        let contained = [97, 98, 110, 111].map(|now| window.contains(100, now));
        assert_eq!(contained, [false, true, true, false]);
    }

    #[test]
    fn pause_cause_priority_is_restore_then_clock_jump_then_operator() {
        let mut conditions = PauseConditions {
            is_restored: true,
            clock_jumped_from: Some(100),
            is_paused_by_operator: true,
        };
        assert_eq!(conditions.cause(), Some(PauseCause::Restore));

        conditions.is_restored = false;
        assert_eq!(
            conditions.cause(),
            Some(PauseCause::ClockJump { recorded: 100 })
        );

        conditions.clock_jumped_from = None;
        assert_eq!(conditions.cause(), Some(PauseCause::Operator));

        conditions.is_paused_by_operator = false;
        assert_eq!(conditions.cause(), None);
    }
}
