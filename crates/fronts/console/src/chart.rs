//! A rate or a backlog as a chart, with its numbers in a table beside it.

use maud::{Markup, html};

use super::forecast::Forecast;
use super::history::{MINUTE, POINTS, Period, Point, Points, Series};
use super::page::Visit;
use super::widgets::number;

/// The height of a chart in the units of its drawing.
const HEIGHT: f32 = 100.0;

/// The words for a period.
struct Words {
    /// The value of the parameter `period`.
    parameter: &'static str,
    name: &'static str,
    short: &'static str,
    half: &'static str,
}

const fn words(period: Period) -> Words {
    match period {
        Period::TenMinutes => Words { parameter: "", name: "10 minutes", short: "10 min", half: "5 min" },
        Period::TwoHours => Words { parameter: "2h", name: "2 hours", short: "2 h", half: "1 h" },
        Period::Day => Words { parameter: "24h", name: "24 hours", short: "24 h", half: "12 h" },
    }
}

fn period_of(visit: &Visit) -> Period {
    let chosen = visit.parameter("period");
    Period::ALL.into_iter().find(|period| words(*period).parameter == chosen).unwrap_or_default()
}

/// Shows charts below the links that choose their period.
pub(super) fn charts(visit: &Visit, charts: Markup) -> Markup {
    html! {
        nav #period.tabs aria-label="Period of the charts" {
            @for period in Period::ALL {
                a href={ (visit.with(&[("period", words(period).parameter)])) "#period" }
                    aria-current=[(period == period_of(visit)).then_some("true")] { (words(period).name) }
            }
        }
        .charts { (charts) }
    }
}

/// Returns a rate as a whole number; 0 if it is unknown.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
pub(super) fn rounded(rate: f32) -> u64 {
    rate.round() as u64
}

pub(super) fn rate_text(rate: f32) -> String {
    match rate {
        _ if rate.is_nan() => "–".to_owned(),
        0.05..9.95 => format!("{rate:.1}"),
        _ => number(rounded(rate)),
    }
}

fn count_text(count: f32) -> String {
    if count.is_nan() { "–".to_owned() } else { number(rounded(count)) }
}

/// Returns the mean of the known values.
fn mean(values: impl Iterator<Item = f32>) -> f32 {
    let known: Vec<f32> = values.filter(|value| !value.is_nan()).collect();
    known.iter().sum::<f32>() / known.len() as f32
}

/// The sum of some series in the period that the visitor has chosen.
struct Curve {
    period: Period,
    points: [Point; POINTS],
    /// The sum in the last ten minutes, whatever the period.
    recent: Points,
    peak: f32,
    /// The name of the row with the peak, which for a sum over a long period is a lower bound.
    peak_name: &'static str,
}

impl Curve {
    fn of(visit: &Visit, series: &[Series]) -> Self {
        let history = &visit.client.console.history;
        let period = period_of(visit);
        let points = history.curve(period, series);
        let recent = if period == Period::TenMinutes { points.map(|point| point.mean) } else { history.sum(series) };
        // The shortest period has the exact peak of its part of the time.
        let peak = points.iter().map(|point| point.peak).chain(recent).fold(f32::NAN, f32::max);
        let is_exact = period == Period::TenMinutes || series.len() <= 1;
        Self { period, points, recent, peak, peak_name: if is_exact { "Peak" } else { "Peak at least" } }
    }
}

/// Shows a rate.
pub(super) fn rate_chart(visit: &Visit, title: &str, series: &[Series]) -> Markup {
    let curve = Curve::of(visit, series);
    let rows = [
        ("Now".to_owned(), curve.recent[POINTS - 1]),
        ("1 min".to_owned(), mean(curve.recent.into_iter().skip(POINTS - MINUTE))),
        (words(curve.period).short.to_owned(), mean(curve.points.iter().map(|point| point.mean))),
        (curve.peak_name.to_owned(), curve.peak),
    ];
    figure(title, None, &curve, rows.map(|(name, rate)| (name, rate_text(rate))))
}

/// Shows a number of messages that is `now` at the moment, and when it will be zero.
pub(super) fn backlog_chart(visit: &Visit, title: &str, series: &[Series], now: u64) -> Markup {
    let curve = Curve::of(visit, series);
    count_figure(title, Some(Forecast::of(&curve.recent, now)), &curve, now)
}

/// Shows a number of messages that no worker is meant to drain, so it has no forecast.
pub(super) fn count_chart(visit: &Visit, title: &str, series: &[Series], now: u64) -> Markup {
    count_figure(title, None, &Curve::of(visit, series), now)
}

fn count_figure(title: &str, forecast: Option<Forecast>, curve: &Curve, now: u64) -> Markup {
    let rows = [
        ("Now".to_owned(), number(now)),
        ("1 min ago".to_owned(), count_text(curve.recent[POINTS - 1 - MINUTE])),
        (format!("{} ago", words(curve.period).short), count_text(curve.points[0].mean)),
        (curve.peak_name.to_owned(), number(rounded(curve.peak).max(now))),
    ];
    figure(title, forecast, curve, rows)
}

/// Returns the top of the vertical axis: the least round number that is not below the peak, and whose half is whole.
fn top_of(peak: f32) -> u64 {
    let powers = (0..18).map(|exponent| 10_u64.pow(exponent));
    let mut round = powers.flat_map(|power| [2, 4, 6, 10].map(|factor| factor * power));
    round.find(|top| *top as f32 >= peak.max(0.0)).unwrap_or(u64::MAX)
}

fn tick_text(tick: u64) -> String {
    let units = [(1_000_000_000, "G"), (1_000_000, "M"), (1_000, "k")];
    match units.into_iter().find(|(unit, _)| tick >= *unit) {
        Some((unit, letter)) => format!("{}{letter}", tick as f64 / unit as f64),
        None => tick.to_string(),
    }
}

/// The corners of a part of a line, and those of the area below it.
struct Piece {
    line: String,
    area: String,
}

/// Unknown values leave gaps between the pieces.
fn pieces(values: impl Iterator<Item = f32>, top: u64) -> Vec<Piece> {
    let places: Vec<(usize, f32)> = values.map(|value| HEIGHT - HEIGHT * value / top as f32).enumerate().collect();
    let mut pieces = Vec::new();
    for run in places.split(|(_, y)| y.is_nan()) {
        let Some((start, first)) = run.first() else { continue };
        let Some((last_place, last)) = run.last() else { continue };
        let end = last_place + 1;
        // A point stands in the middle of its time, and the line reaches the ends, so that a single point is seen too.
        let middles: String = run.iter().map(|(x, y)| format!("{x}.5,{y:.1} ")).collect();
        let line = format!("{start},{first:.1} {middles}{end},{last:.1}");
        pieces.push(Piece { area: format!("{line} {end},{HEIGHT} {start},{HEIGHT}"), line });
    }
    pieces
}

fn figure(title: &str, forecast: Option<Forecast>, curve: &Curve, rows: [(String, String); 4]) -> Markup {
    let top = top_of(curve.peak);
    let words = words(curve.period);
    let has_peaks = curve.period != Period::TenMinutes;
    html! {
        figure.chart {
            figcaption { (title) @if let Some(forecast) = forecast { " " span.muted { (forecast) } } }
            .plot {
                .axis.vertical aria-hidden="true" { @for tick in [top, top / 2, 0] { span { (tick_text(tick)) } } }
                svg viewBox={ "0 0 " (POINTS) " " (HEIGHT) } preserveAspectRatio="none" role="img" {
                    title { (title) ", over the last " (words.name) @if has_peaks { "; the grey area has the peaks" } }
                    path d={ "M0 0H" (POINTS) "M0 " (HEIGHT / 2.0) "H" (POINTS) "M" (POINTS / 2) " 0V" (HEIGHT) } {}
                    @if has_peaks {
                        @for piece in pieces(curve.points.iter().map(|point| point.peak), top) { polygon.peaks points=(piece.area) {} }
                    }
                    @for piece in pieces(curve.points.iter().map(|point| point.mean), top) {
                        polygon points=(piece.area) {}
                        polyline points=(piece.line) {}
                    }
                }
                .axis aria-hidden="true" { span { (words.short) " ago" } span { (words.half) } span { "now" } }
            }
            table { @for (name, value) in rows { tr { th scope="row" { (name) } td.number { (value) } } } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_axis_ends_at_a_round_number_above_the_peak() {
        let top = |peak| [top_of(peak), top_of(peak) / 2].map(tick_text).join(" ");
        assert_eq!([f32::NAN, 1.8, 1_000.0, 1_001.0, 5.5e6].map(top), ["2 1", "2 1", "1k 500", "2k 1k", "6M 3M"]);
    }

    #[test]
    fn a_single_point_between_gaps_is_a_line() {
        let drawn = pieces([f32::NAN, 1.0, f32::NAN].into_iter(), 2);
        assert_eq!(Vec::from_iter(drawn.into_iter().map(|piece| piece.line)), ["1,50.0 1.5,50.0 2,50.0"]);
    }
}
