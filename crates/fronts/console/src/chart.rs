//! A rate or a backlog as a chart, with its numbers in a table beside it.

use maud::{Markup, html};

use super::forecast::Forecast;
use super::history::{INTERVAL, MINUTE, POINTS, Points};
use super::widgets::number;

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

fn peak(points: &Points) -> f32 {
    points.iter().copied().fold(f32::NAN, f32::max)
}

/// Shows a rate.
pub(super) fn chart(title: &str, points: &Points) -> Markup {
    let mean = |seconds: u64| {
        let newest = points.iter().rev().zip(0..seconds / INTERVAL.as_secs()).filter(|(point, _)| !point.is_nan());
        let (sum, count) = newest.fold((0.0, 0.0), |(sum, count), (point, _)| (sum + point, count + 1.0));
        sum / count
    };
    let rows = [("Now", mean(INTERVAL.as_secs())), ("1 min", mean(60)), ("10 min", mean(600)), ("Peak", peak(points))];
    figure(title, None, points, rows.map(|(name, rate)| (name, rate_text(rate))))
}

/// Shows a number of messages that is `now` at the moment, and when it will be zero.
pub(super) fn backlog_chart(title: &str, points: &Points, now: u64) -> Markup {
    count_chart(title, Some(Forecast::of(points, now)), points, now)
}

/// Shows a number of messages. Those that no worker is meant to drain have no forecast.
pub(super) fn count_chart(title: &str, forecast: Option<Forecast>, points: &Points, now: u64) -> Markup {
    let text = |count: f32| if count.is_nan() { "–".to_owned() } else { number(rounded(count)) };
    let rows = [
        ("Now", number(now)),
        ("1 min ago", text(points[POINTS - 1 - MINUTE])),
        ("10 min ago", text(points[0])),
        ("Peak", number(rounded(peak(points)).max(now))),
    ];
    figure(title, forecast, points, rows)
}

fn figure(title: &str, forecast: Option<Forecast>, points: &Points, rows: [(&str, String); 4]) -> Markup {
    let peak = peak(points);
    let places: Vec<_> = points.iter().map(|point| 99.0 - 95.0 * point / peak.max(1.0)).enumerate().collect();
    html! {
        figure.chart {
            figcaption { (title) @if let Some(forecast) = forecast { " " span.muted { (forecast) } } }
            div {
                svg viewBox={ "0 0 " (POINTS - 1) " 100" } preserveAspectRatio="none" role="img" {
                    title { (title) ", over the last ten minutes" }
                    @for run in places.split(|(_, y)| y.is_nan()) {
                        @if let (Some((first, _)), Some((last, _))) = (run.first(), run.last()) {
                            @let line = run.iter().map(|(x, y)| format!("{x},{y:.0} ")).collect::<String>();
                            polygon points={ (line) (last) ",100 " (first) ",100" } {}
                            polyline points=(line) {}
                        }
                    }
                }
                .axis { span { "10 min ago" } span { "now" } }
            }
            table { @for (name, value) in rows { tr { th scope="row" { (name) } td.number { (value) } } } }
        }
    }
}
