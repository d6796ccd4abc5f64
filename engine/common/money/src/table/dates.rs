//! Date parsing for the formats that spreadsheets and banks use.

use crate::Date;
use holdfast_tabular::DateOrder;

/// A date cell whose day/month order may be ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Day {
    /// A date in an unambiguous format.
    Plain(Date),
    /// A date that is valid in only one order, such as 31/01/2027.
    Ordered(Date, DateOrder),
    /// A date that is valid in both orders, such as 01/02/2027.
    Open {
        /// The date if the day is first.
        day_first: Date,
        /// The date if the month is first.
        month_first: Date,
    },
}

impl Day {
    /// Parses a date, ignoring a leading weekday and a trailing time.
    pub fn parse(cell: &str) -> Option<Day> {
        Day::parse_in(cell, None)
    }

    /// Like [`Day::parse`], but a date that ends with the year must use the `requested` order, if given.
    pub fn parse_in(cell: &str, requested: Option<DateOrder>) -> Option<Day> {
        let day = holdfast_tabular::Day::find(cell)?;
        let read = |order| {
            let date = day.date(Some(order))?;
            Date::new(date.year(), date.month(), date.day())
        };
        if let Some(order) = requested.or(day.is_dotted.then_some(DateOrder::DayFirst)) {
            return read(order).map(Day::Plain);
        }

        Some(
            match (read(DateOrder::DayFirst), read(DateOrder::MonthFirst)) {
                (Some(first), Some(other)) if first == other => Day::Plain(first),
                (Some(day_first), Some(month_first)) => Day::Open {
                    day_first,
                    month_first,
                },
                (Some(date), None) => Day::Ordered(date, DateOrder::DayFirst),
                (None, date) => Day::Ordered(date?, DateOrder::MonthFirst),
            },
        )
    }

    /// Returns the day/month order that this date implies, if any.
    pub fn order(self) -> Option<DateOrder> {
        match self {
            Day::Ordered(_, order) => Some(order),
            _ => None,
        }
    }

    /// Returns the date. `usual` is used only if the date is valid in both orders.
    pub fn date(self, usual: Option<DateOrder>) -> Option<Date> {
        match self {
            Day::Plain(date) | Day::Ordered(date, _) => Some(date),
            Day::Open {
                day_first,
                month_first,
            } => usual.map(|order| match order {
                DateOrder::DayFirst => day_first,
                DateOrder::MonthFirst => month_first,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(cell: &str, usual: Option<DateOrder>) -> Option<String> {
        Day::parse(cell)?.date(usual).map(|date| date.to_string())
    }

    #[test]
    fn common_date_formats_are_parsed() {
        let spellings = "2027-02-03|2027/2/3|2027-02-03T23:10:00+01:00|20270203|3.2.27|03.02.2027 10:15|3 Feb 2027|03-FEB-27|\
            February 3rd, 2027|Wed, 3 Feb 2027|3. Februar 2027|3 févr. 2027|46421";
        for cell in spellings.split('|') {
            assert_eq!(read(cell, None).as_deref(), Some("2027-02-03"), "{cell}");
        }
        for cell in [
            "",
            "pending",
            "30.02.2027",
            "13/13/2027",
            "12,50",
            "2027-02",
        ] {
            assert_eq!(read(cell, Some(DateOrder::DayFirst)), None, "{cell}");
        }
    }

    #[test]
    fn ambiguous_slash_dates_require_a_date_order() {
        assert_eq!(read("03/02/2027", None), None);
        assert_eq!(
            read("03/02/2027", Some(DateOrder::MonthFirst)).as_deref(),
            Some("2027-03-02")
        );
        assert_eq!(read("13/02/2027", None).as_deref(), Some("2027-02-13"));
    }
}
