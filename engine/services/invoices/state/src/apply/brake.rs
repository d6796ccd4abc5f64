//! Maintains the [billing pause state](crate::course), and runs due work unless billing is paused.

use super::ApplyContext;
use crate::{
    command::{Applied, conflict},
    course::{COURSE, Course, Pause},
    types::SELLER,
};
use holdfast_tables::SqlError;

impl ApplyContext<'_, '_> {
    /// Returns the current billing state, or an initial one for today.
    fn course(&self) -> Course {
        self.bearing.course.unwrap_or(Course {
            day: self.today,
            pause: None,
        })
    }

    pub(super) fn begin_course(&self) -> Result<(), SqlError> {
        match self.bearing.course {
            Some(_) => Ok(()),
            None => self.write_record(COURSE, SELLER, &self.course()),
        }
    }

    pub(super) fn check_brake(&self) -> Applied {
        self.bearing
            .brake
            .as_ref()
            .map_or(Ok(()), |brake| Err(conflict(brake)))
    }

    pub(super) fn pause(&self, cause: Pause) -> Result<(), SqlError> {
        self.write_record(
            COURSE,
            SELLER,
            &Course {
                pause: Some(cause),
                ..self.course()
            },
        )
    }

    pub(super) fn resume(&self) -> Result<(), SqlError> {
        self.write_record(
            COURSE,
            SELLER,
            &Course {
                day: self.seller.day(self.now),
                pause: None,
            },
        )?;
        self.wake_all().map(drop)
    }

    /// Runs a bounded batch of due work. Returns the number of items processed.
    pub(super) fn tick(&mut self) -> Result<usize, SqlError> {
        if self.today > self.course().day {
            self.write_record(
                COURSE,
                SELLER,
                &Course {
                    day: self.today,
                    ..self.course()
                },
            )?;
        }
        match self.bearing.brake {
            Some(_) => self.wake_due(),
            None => Ok(self.wake_due()? + self.dun_due()? + self.bill_due()?),
        }
    }
}
