//! `muster metrics --plot`: a curve in Braille characters.

use api::{PointsView, SeriesView};
use textplots::{Chart, LabelBuilder as _, LabelFormat, Plot as _, Shape};

use super::amounts::plain;
use super::groups::number;
use super::look::Look;

/// A character has two columns and four rows of dots.
const HEIGHT_DOTS: u32 = 60;
/// Columns for the labels of the vertical axis.
const MARGIN: u32 = 14;

#[expect(clippy::cast_possible_truncation, reason = "the library draws in f32")]
pub(crate) fn plot(view: &SeriesView, look: &Look) -> String {
    let start = view.points.first().map_or(0, |point| point.first_at);
    let is_by_time = view.by == "time";
    let axis = if is_by_time { "seconds" } else { "step" };
    let x = |points: &PointsView, step: i64| match is_by_time {
        true => points.last_at.saturating_sub(start) as f32 / 1e3,
        false => step as f32,
    };
    let mut points: Vec<_> = view
        .points
        .iter()
        .flat_map(|points| {
            // Only recorded values are drawn. The times of the extremes are not known.
            let mut shown = [
                (points.min_step, points.min),
                (points.max_step, points.max),
                (points.last_step, points.last),
            ];
            shown.sort_by_key(|(step, _)| *step);
            shown.map(|(step, value)| (x(points, step), value as f32))
        })
        .collect();
    points.dedup();
    points.retain(|(_, y)| y.is_finite());
    let (Some(first), Some(last)) = (points.first(), points.last()) else {
        return format!("{} has no finite values to plot\n", plain(&view.name));
    };
    let title = format!(
        "{}  {} by {axis}",
        plain(&view.experiment),
        plain(&view.name)
    );
    let (low, high) = points
        .iter()
        .fold((f32::MAX, f32::MIN), |(low, high), (_, y)| {
            (low.min(*y), high.max(*y))
        });
    let padding = if low < high { 0.0 } else { low.abs().max(1.0) };
    let width = 2 * u32::from(look.width.unwrap_or(94))
        .saturating_sub(MARGIN)
        .clamp(20, 120);
    let shape = if points.len() > 1 {
        Shape::Lines(&points)
    } else {
        Shape::Points(&points)
    };
    let mut chart = Chart::new_with_y_range(
        width,
        HEIGHT_DOTS,
        first.0,
        last.0.max(first.0 + 1e-3 * first.0.abs().max(1.0)),
        low - padding,
        high + padding,
    );
    let label = || LabelFormat::Custom(Box::new(|value| number(value.into())));
    let chart = chart
        .lineplot(&shape)
        .x_label_format(label())
        .y_label_format(label());
    chart.figures();
    let is_finite =
        |points: &&PointsView| points.nans == 0 && points.min.is_finite() && points.max.is_finite();
    let gap = view.points.iter().find(|points| !is_finite(points));
    let note = gap.map_or_else(String::new, |points| {
        format!(
            "NaN and infinite values are not drawn; the first is in steps {} to {}\n",
            points.first_step, points.last_step
        )
    });
    format!("{}\n{chart}{note}", look.bold(&title))
}
