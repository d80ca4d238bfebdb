//! The values of one series over three periods, each with the same number of points.
//!
//! Time is counted in slots of [`INTERVAL`](super::INTERVAL), which all series share, so that their points can be added up.

use std::collections::VecDeque;
use std::iter::repeat_n;
use std::ops::Range;

pub(crate) const POINTS: usize = 120;

/// The time that a chart covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Period {
    #[default]
    TenMinutes,
    TwoHours,
    Day,
}

impl Period {
    pub(crate) const ALL: [Self; 3] = [Self::TenMinutes, Self::TwoHours, Self::Day];

    /// Returns the slots of one point.
    const fn slots(self) -> u64 {
        match self {
            Self::TenMinutes => 1,
            Self::TwoHours => 12,
            Self::Day => 144,
        }
    }
}

/// The mean and the highest of the values in the time of a point; not numbers where nothing is known.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub(crate) mean: f32,
    pub(crate) peak: f32,
}

impl Point {
    pub(crate) const UNKNOWN: Self = Self { mean: f32::NAN, peak: f32::NAN };

    const fn bits(self) -> [u32; 2] {
        [self.mean.to_bits(), self.peak.to_bits()]
    }
}

/// Equal points that follow each other, so that an idle series takes little memory.
#[derive(Clone, Copy)]
#[repr(C, packed)]
struct Run {
    point: Point,
    length: u8,
}

/// The known values of a point whose time has not ended.
#[derive(Clone, Copy, Default)]
struct Open {
    sum: f32,
    slots: f32,
    peak: f32,
}

impl Open {
    fn point(self) -> Point {
        if self.slots > 0.0 { Point { mean: self.sum / self.slots, peak: self.peak } } else { Point::UNKNOWN }
    }
}

#[derive(Default)]
struct Level {
    /// The oldest first.
    runs: VecDeque<Run>,
    /// The points in these runs.
    count: usize,
    open: Open,
}

impl Level {
    fn push(&mut self, point: Point) {
        if self.count < POINTS {
            self.count += 1;
        } else if let Some(oldest) = self.runs.front_mut() {
            oldest.length -= 1;
            self.runs.pop_front_if(|oldest| oldest.length == 0);
        }
        match self.runs.back_mut() {
            Some(newest) if { newest.point }.bits() == point.bits() => newest.length += 1,
            _ => self.runs.push_back(Run { point, length: 1 }),
        }
    }
}

#[derive(Default)]
pub(super) struct Timeline([Level; Period::ALL.len()]);

impl Timeline {
    /// Notes the value of the next slots, which is not a number if it is unknown.
    pub(super) fn add(&mut self, slots: Range<u64>, value: f32) {
        for (period, level) in Period::ALL.into_iter().zip(&mut self.0) {
            let width = period.slots();
            // Earlier slots would only be pushed out again.
            let mut slot = slots.start.max(slots.end.saturating_sub(width * (POINTS as u64 + 2)));
            while slot < slots.end {
                let point_end = (slot / width + 1) * width;
                let end = point_end.min(slots.end);
                if !value.is_nan() {
                    level.open.sum += value * (end - slot) as f32;
                    level.open.slots += (end - slot) as f32;
                    level.open.peak = level.open.peak.max(value);
                }
                if end == point_end {
                    let point = std::mem::take(&mut level.open).point();
                    level.push(point);
                }
                slot = end;
            }
        }
    }

    /// Returns the points of a period that ends before `next_slot`, the newest first.
    pub(super) fn newest_first(&self, period: Period, next_slot: u64) -> impl Iterator<Item = Point> {
        let [minutes, hours, day] = &self.0;
        let level = match period {
            Period::TenMinutes => minutes,
            Period::TwoHours => hours,
            Period::Day => day,
        };
        let has_open = !next_slot.is_multiple_of(period.slots());
        let closed = level.runs.iter().rev().flat_map(|run| repeat_n(run.point, run.length.into()));
        has_open.then(|| level.open.point()).into_iter().chain(closed).take(POINTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 144 * POINTS as u64;

    fn runs(timeline: &Timeline) -> usize {
        timeline.0.iter().map(|level| level.runs.len()).sum()
    }

    #[test]
    fn a_burst_keeps_its_height_for_a_day_and_then_leaves() {
        let mut timeline = Timeline::default();
        timeline.add(7..8, 1_000.0);
        timeline.add(8..DAY, 0.0);
        let oldest = timeline.newest_first(Period::Day, DAY).last().unwrap();
        assert_eq!((oldest.peak, oldest.mean), (1_000.0, 1_000.0 / 137.0));
        assert!(timeline.newest_first(Period::TwoHours, DAY).all(|point| point.peak == 0.0));
        timeline.add(DAY..DAY + 1, 0.0);
        assert!(timeline.newest_first(Period::Day, DAY + 1).all(|point| point.peak == 0.0));
    }

    #[test]
    fn the_newest_point_shows_a_burst_before_its_time_has_ended() {
        let mut timeline = Timeline::default();
        timeline.add(0..144, 1.0);
        timeline.add(144..145, 50.0);
        let peaks: Vec<f32> = timeline.newest_first(Period::Day, 145).map(|point| point.peak).collect();
        assert_eq!(peaks, [50.0, 1.0]);
    }

    #[test]
    fn memory_is_bounded_and_small_for_an_idle_series() {
        let mut timeline = Timeline::default();
        (0..2 * DAY).for_each(|slot| timeline.add(slot..slot + 1, slot as f32));
        assert_eq!(runs(&timeline), 3 * POINTS);
        assert!(timeline.0.iter().all(|level| level.runs.capacity() * size_of::<Run>() < 1_200));
        timeline.add(2 * DAY..400 * DAY, 0.0);
        assert_eq!(runs(&timeline), 3);
        assert_eq!(timeline.newest_first(Period::Day, 400 * DAY).count(), POINTS);
    }
}
