//! Cron expressions with five fields, and the local times that they match. They know no time zone.

use jiff::civil::{Date, DateTime};

/// The longest wait for a day that exists is that for 29 February across a year such as 2100.
const SEARCHED_MONTHS: u32 = 9 * 12;
const EXPRESSION_BYTES_MAX: usize = 256;

const NICKNAMES: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// One of the five fields.
struct Field {
    name: &'static str,
    first: u8,
    last: u8,
    /// The names of its values, from the first on.
    words: &'static [&'static str],
}

const MINUTE: Field = Field { name: "minute", first: 0, last: 59, words: &[] };
const HOUR: Field = Field { name: "hour", first: 0, last: 23, words: &[] };
const DAY: Field = Field { name: "day of the month", first: 1, last: 31, words: &[] };
const MONTH: Field = Field {
    name: "month",
    first: 1,
    last: 12,
    words: &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"],
};
/// Sunday is both 0 and 7.
const WEEKDAY: Field = Field {
    name: "day of the week",
    first: 0,
    last: 7,
    words: &["sun", "mon", "tue", "wed", "thu", "fri", "sat", "sun"],
};

/// The value that stands for `L`, the last day of a month.
const LAST_DAY: u8 = 0;

/// A set of the values of a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Values(u64);

impl Values {
    const fn contains(self, value: i8) -> bool {
        self.0 >> value & 1 == 1
    }

    fn first_from(self, value: i8) -> Option<i8> {
        let rest = self.0 >> value;
        i8::try_from(rest.trailing_zeros()).ok().filter(|_| rest != 0).map(|distance| value + distance)
    }
}

/// A parsed expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cron {
    minutes: Values,
    hours: Values,
    days: Values,
    months: Values,
    weekdays: Values,
    /// True if both fields for the day are restricted. A day then has to match only one of them.
    takes_either_day: bool,
}

impl Cron {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > EXPRESSION_BYTES_MAX {
            return Err(format!("its cron expression exceeds the limit of {EXPRESSION_BYTES_MAX} bytes"));
        }
        Self::of_fields(text).map_err(|reason| format!("the cron expression {text:?} {reason}"))
    }

    fn of_fields(text: &str) -> Result<Self, String> {
        let text = text.trim().to_ascii_lowercase();
        let nickname = NICKNAMES.iter().find(|(name, _)| *name == text);
        if text.starts_with('@') && nickname.is_none() {
            return Err(
                "is unknown; use @hourly, @daily, @weekly, @monthly, @yearly, five fields, or an interval".to_owned()
            );
        }
        let fields: Vec<&str> = nickname.map_or(text.as_str(), |(_, fields)| fields).split_whitespace().collect();
        let [minute, hour, day, month, weekday] = fields[..] else {
            return Err(format!(
                "needs 5 fields (minute, hour, day of the month, month and day of the week), and has {}; for seconds, \
                 use an interval",
                fields.len()
            ));
        };
        let is_restricted = |field: &str| !matches!(field, "*" | "*/1");
        let weekdays = WEEKDAY.values(weekday)?;
        Ok(Self {
            minutes: MINUTE.values(minute)?,
            hours: HOUR.values(hour)?,
            days: DAY.values(day)?,
            months: MONTH.values(month)?,
            weekdays: Values(weekdays.0 | weekdays.0 >> 7),
            takes_either_day: is_restricted(day) && is_restricted(weekday),
        })
    }

    pub(super) const fn has_every_hour(&self) -> bool {
        self.hours.0.count_ones() == 24
    }

    /// Returns the first match in the minute of this time, or later.
    pub(super) fn first_from(&self, from: DateTime) -> Option<DateTime> {
        if self.has_day(from.date())
            && let Some((hour, minute)) = self.first_time_from(from.hour(), from.minute())
        {
            return Some(from.date().at(hour, minute, 0, 0));
        }
        let (hour, minute) = self.first_time_from(0, 0)?;
        Some(self.day_after(from.date())?.at(hour, minute, 0, 0))
    }

    /// Returns the number of matches that follow this time within its hour.
    pub(super) fn count_in_rest_of_hour(&self, at: DateTime) -> u32 {
        if self.has_day(at.date()) && self.hours.contains(at.hour()) {
            return (self.minutes.0 >> (at.minute() + 1)).count_ones();
        }
        0
    }

    fn first_time_from(&self, hour: i8, minute: i8) -> Option<(i8, i8)> {
        if self.hours.contains(hour)
            && let Some(minute) = self.minutes.first_from(minute)
        {
            return Some((hour, minute));
        }
        Some((self.hours.first_from(hour + 1)?, self.minutes.first_from(0)?))
    }

    fn day_after(&self, mut date: Date) -> Option<Date> {
        let mut months = 0;
        while months <= SEARCHED_MONTHS {
            if !self.months.contains(date.month()) {
                date = date.last_of_month();
            }
            date = date.tomorrow().ok()?;
            if self.has_day(date) {
                return Some(date);
            }
            months += u32::from(date.day() == 1);
        }
        None
    }

    fn has_day(&self, date: Date) -> bool {
        let is_last = date.day() == date.days_in_month();
        let has_day = self.days.contains(date.day()) || (is_last && self.days.contains(LAST_DAY.cast_signed()));
        let has_weekday = self.weekdays.contains(date.weekday().to_sunday_zero_offset());
        let matches = if self.takes_either_day { has_day || has_weekday } else { has_day && has_weekday };
        matches && self.months.contains(date.month())
    }
}

impl Field {
    fn values(&self, list: &str) -> Result<Values, String> {
        let mut values = Values::default();
        for item in list.split(',') {
            if item == "l" && self.name == DAY.name {
                values.0 |= 1 << LAST_DAY;
                continue;
            }
            let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
            let (first, last) = self.range(range, step.is_some())?;
            let step = step.map_or(Ok(1), |step| self.step(step))?;
            (first..=last).step_by(step.into()).for_each(|value| values.0 |= 1 << value);
        }
        Ok(values)
    }

    fn range(&self, range: &str, has_step: bool) -> Result<(u8, u8), String> {
        if range == "*" {
            return Ok((self.first, self.last));
        }
        let Some((first, last)) = range.split_once('-') else {
            let first = self.value(range)?;
            return Ok((first, if has_step { self.last } else { first }));
        };
        let first = self.value(first)?;
        let last = if last == "sun" && first > 0 { self.value(last).map(|_| self.last)? } else { self.value(last)? };
        if first > last {
            return Err(format!(
                "has the range {range:?} for the {}, which runs backwards; list two ranges",
                self.name
            ));
        }
        Ok((first, last))
    }

    fn value(&self, text: &str) -> Result<u8, String> {
        let Self { name, first, last, words } = *self;
        let named = (first..).zip(words).find(|(_, word)| **word == text).map(|(value, _)| value);
        let value = named.or_else(|| number(text)).filter(|value| (first..=last).contains(value));
        value.ok_or_else(|| {
            let or_word = words.get(1).map(|word| format!(", or a name such as '{word}'")).unwrap_or_default();
            format!("has {text:?} as the {name}; use '*' or a number from {first} to {last}{or_word}")
        })
    }

    fn step(&self, text: &str) -> Result<u8, String> {
        let Self { name, last, .. } = *self;
        let step = number(text).filter(|step| (1..=last).contains(step));
        step.ok_or_else(|| {
            format!(
                "has the step {text:?} for the {name}; use a number from 1 to {last}, or an interval instead of cron"
            )
        })
    }
}

fn number(text: &str) -> Option<u8> {
    // `parse` would also accept a sign.
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}
