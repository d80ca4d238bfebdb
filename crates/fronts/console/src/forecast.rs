//! The time until a backlog or a lag is drained, if it goes on changing as in the last minute.

use highwater_notation::text::rounded_duration;
use maud::{Markup, Render, html};

use super::chart::{rate_text, rounded};
use super::history::{INTERVAL, MINUTE, Points};

/// The fewest points that make a trend.
const POINTS_MIN: usize = 3;
/// A change in messages a second below which a backlog counts as steady.
const STEADY: f32 = 0.05;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Forecast {
    Empty,
    /// Too little is known.
    Unknown,
    Steady,
    /// By so many messages a second.
    Growing(f32),
    /// In so many seconds.
    Drained(u64),
}

impl Forecast {
    pub(super) fn of(points: &Points, now: u64) -> Self {
        match slope(points) {
            _ if now == 0 => Self::Empty,
            None => Self::Unknown,
            Some(slope) if slope >= STEADY => Self::Growing(slope),
            Some(slope) if slope <= -STEADY => Self::Drained(rounded(now as f32 / -slope).max(1)),
            Some(_) => Self::Steady,
        }
    }

    /// Returns the text for a cell of a table.
    pub(super) fn short(self) -> String {
        match self {
            Self::Empty | Self::Unknown => "–".to_owned(),
            Self::Steady => "not shrinking".to_owned(),
            Self::Growing(_) => "growing".to_owned(),
            Self::Drained(seconds) => rounded_duration(seconds.saturating_mul(1_000)),
        }
    }
}

impl Render for Forecast {
    fn render(&self) -> Markup {
        html! {
            @match *self {
                Self::Empty => { "Nothing left" }
                Self::Unknown => { "No trend yet" }
                Self::Steady => { "Not shrinking" }
                Self::Growing(rate) => { "Growing by " (rate_text(rate)) " per second" }
                Self::Drained(_) => { "Drained in about " (self.short()) }
            }
        }
    }
}

/// Returns the change in a second, by a least-squares fit, which a single burst disturbs little.
#[allow(clippy::cast_possible_truncation, reason = "a forecast needs few digits")]
fn slope(points: &Points) -> Option<f32> {
    let newest = points.iter().rev().take(MINUTE + 1).zip(0_u32..).filter(|(point, _)| !point.is_nan());
    let known: Vec<(f64, f64)> =
        newest.map(|(point, age)| (-(INTERVAL * age).as_secs_f64(), f64::from(*point))).collect();
    let mean = |of: fn(&(f64, f64)) -> f64| known.iter().map(of).sum::<f64>() / known.len() as f64;
    let (mean_time, mean_count) = (mean(|point| point.0), mean(|point| point.1));
    let covariance: f64 = known.iter().map(|(time, count)| (time - mean_time) * (count - mean_count)).sum();
    let variance: f64 = known.iter().map(|(time, _)| (time - mean_time).powi(2)).sum();
    (known.len() >= POINTS_MIN).then_some((covariance / variance) as f32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::POINTS;

    fn forecast(newest: &[f32], now: u64) -> Forecast {
        let mut points = [f32::NAN; POINTS];
        points[POINTS - newest.len()..].copy_from_slice(newest);
        Forecast::of(&points, now)
    }

    #[test]
    fn the_last_minute_decides() {
        assert_eq!(forecast(&[1_150.0, 1_100.0, f32::NAN, 1_000.0], 1_000), Forecast::Drained(100));
        assert_eq!(forecast(&[0.0, 50.0, 100.0], 100), Forecast::Growing(10.0));
        assert_eq!(forecast(&[&[9_000.0][..], &[7.0; MINUTE + 1]].concat(), 7), Forecast::Steady);
        assert_eq!((forecast(&[9.0, 5.0], 5), forecast(&[], 0)), (Forecast::Unknown, Forecast::Empty));
    }
}
