//! A result as one HTML file with inline charts. It has no scripts and loads nothing.

use api::{PlanOption, PlanView};
use plotters::coord::Shift;
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::{
    Cartesian2d, ChartBuilder, ChartContext, Circle, Color as _, DrawingArea, IntoDrawingArea as _,
    IntoFont as _, LineSeries, PathElement, RGBColor, SVGBackend, SeriesLabelPosition, WHITE,
};

use super::advice::buying_and_not;
use super::text::{self, Table, money, span};
use crate::error::Error;

const SIZE: (u32, u32) = (860, 320);
const INDIGO: RGBColor = RGBColor(79, 70, 229);
const ORANGE: RGBColor = RGBColor(234, 88, 12);
const GRAY: RGBColor = RGBColor(156, 163, 175);
const GRID: RGBColor = RGBColor(229, 231, 235);
const MONTHS: u32 = 48;
const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;color:#111827;background:#fff;max-width:880px;margin:2rem auto;\
    padding:0 1rem}h1{margin-bottom:0}h2{font-size:1.1rem;margin-top:2rem}table{border-collapse:collapse;width:100%;margin:1rem 0}\
    th{font-size:.75rem;color:#4b5563}th,td{padding:.4rem .6rem;text-align:right;border-bottom:1px solid #e5e7eb}\
    th:first-child,td:first-child{text-align:left}svg{max-width:100%;height:auto}.muted{color:#4b5563}.table{overflow-x:auto}\
    .advice,.warning{padding:.1rem 1rem;border-radius:8px;margin:1rem 0;background:#eef2ff}.warning{background:#fef3c7}";

type Drawn = Result<(), Box<dyn std::error::Error>>;
type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, RangedCoordf64>>;
/// The largest value of an axis, its title and the format of its labels.
type Axis<'a> = (f64, &'a str, &'a dyn Fn(&f64) -> String);

/// The whole report.
///
/// # Errors
/// A chart cannot be drawn.
pub fn html(view: &PlanView) -> Result<String, Error> {
    let title = escaped(&view.title);
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
        <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\
        <title>{title}</title><style>{STYLE}</style><main><h1>{title}</h1><p class=\"muted\">{}</p>\n",
        text::summary(view)
    );
    let advice = [view.recommendation.clone(), text::details(view)].concat();
    page += &format!("<div class=\"advice\">{}</div>", each("p", &advice));
    if !view.warnings.is_empty() {
        page += &format!("<div class=\"warning\">{}</div>", each("p", &view.warnings));
    }
    page += &table(&text::options(view));
    if view.options.len() > 1 {
        page += &figure("Cost against wait", |area| cost_against_wait(area, view))?;
        let names: Vec<_> = numbered(view).map(|option| &option.name).collect();
        page += &format!("<ol class=\"muted\">{}</ol>", each("li", &names));
    }
    if let (Some(buying), Some(reference)) = buying_and_not(&view.options, view.recommended.growth)
    {
        page += &figure("Money spent so far", |area| {
            break_even(area, [buying, reference])
        })?;
    }
    let name = &view.recommended.name;
    page += &figure(&format!("{} of \"{name}\"", view.unit), |area| {
        usage(area, view)
    })?;
    let waits = text::waits(view);
    if !waits.is_empty() {
        page += &format!("<h2>Waits with \"{}\"</h2>", escaped(name));
        page.extend(waits.iter().map(table));
    }
    Ok(page
        + &format!(
            "<h2>Assumptions</h2><ul>{}</ul></main></html>\n",
            each("li", &view.assumptions)
        ))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

fn each(tag: &str, texts: &[impl AsRef<str>]) -> String {
    let elements = texts
        .iter()
        .map(|text| format!("<{tag}>{}</{tag}>", escaped(text.as_ref())));
    elements.collect::<Vec<_>>().concat()
}

fn table(table: &Table) -> String {
    let rows: Vec<_> = table
        .rows
        .iter()
        .map(|row| format!("<tr>{}</tr>\n", each("td", row)))
        .collect();
    format!(
        "<div class=\"table\"><table><tr>{}</tr>\n{}</table></div>",
        each("th", &table.headings),
        rows.concat()
    )
}

fn figure(title: &str, draw: impl FnOnce(&Area<'_>) -> Drawn) -> Result<String, Error> {
    let mut svg = String::new();
    let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
    let drawn = draw(&area).and_then(|()| Ok(area.present()?));
    drop(area);
    drawn.map_err(|error| Error::Chart(error.to_string()))?;
    Ok(format!("<h2>{}</h2>\n{svg}", escaped(title)))
}

fn axes<'a, 'b>(
    area: &'a Area<'b>,
    x: Axis<'_>,
    y: Axis<'_>,
) -> Result<Chart<'a, 'b>, Box<dyn std::error::Error>> {
    let mut builder = ChartBuilder::on(area);
    builder
        .margin(14)
        .x_label_area_size(44)
        .y_label_area_size(110);
    let mut chart = builder.build_cartesian_2d(0.0..x.0.max(1e-3), 0.0..y.0.max(1.0) * 1.3)?;
    let mut mesh = chart.configure_mesh();
    mesh.x_desc(x.1)
        .y_desc(y.1)
        .x_label_formatter(x.2)
        .y_label_formatter(y.2)
        .x_labels(8)
        .y_labels(6);
    mesh.max_light_lines(0)
        .bold_line_style(GRID)
        .axis_style(GRAY)
        .label_style(("sans-serif", 15))
        .draw()?;
    Ok(chart)
}

fn line<'a, 'b: 'a>(
    chart: &mut Chart<'a, 'b>,
    name: &str,
    color: RGBColor,
    points: impl IntoIterator<Item = (f64, f64)>,
) -> Drawn {
    let style = color.stroke_width(2);
    let series = chart.draw_series(LineSeries::new(points, style))?;
    series
        .label(name)
        .legend(move |(x, y)| PathElement::new([(x, y), (x + 18, y)], style));
    Ok(())
}

fn legend<'a, 'b: 'a>(chart: &mut Chart<'a, 'b>, position: SeriesLabelPosition) -> Drawn {
    let mut labels = chart.configure_series_labels();
    labels
        .position(position)
        .background_style(WHITE.mix(0.85))
        .label_font(("sans-serif", 15));
    Ok(labels.draw()?)
}

fn most(values: impl Iterator<Item = f64>) -> f64 {
    values.fold(0.0, f64::max)
}

/// The options that the chart of cost against wait labels with a number.
fn numbered(view: &PlanView) -> impl Iterator<Item = &PlanOption> {
    let shown = text::shown(view).into_iter();
    shown.filter(|option| crate::workload::is_one(option.growth / view.recommended.growth))
}

/// The wait axis is logarithmic above one second. Points on the frontier are joined.
fn cost_against_wait(area: &Area<'_>, view: &PlanView) -> Drawn {
    let scale = |seconds: f64| (1.0 + seconds).log10();
    let point =
        |option: &PlanOption| (scale(option.wait_p95_seconds), option.cost_per_year_dollars);
    let rivals = || {
        view.options
            .iter()
            .filter(|option| crate::workload::is_one(option.growth / view.recommended.growth))
    };
    let target = scale(view.target_wait_p95_seconds);
    let widest = most(rivals().map(|option| point(option).0)).max(target) * 1.1;
    let highest = most(rivals().map(|option| point(option).1));
    let x: Axis<'_> = (widest, "95th percentile wait", &|x| {
        span(10_f64.powf(*x) - 1.0)
    });
    let mut chart = axes(area, x, (highest, "Cost per year", &|y| money(*y)))?;
    let mut frontier: Vec<_> = rivals()
        .filter(|option| option.on_frontier)
        .map(point)
        .collect();
    frontier.sort_by(|a, b| a.0.total_cmp(&b.0));
    line(&mut chart, "cheapest for its wait", INDIGO, frontier)?;
    line(
        &mut chart,
        "target",
        GRAY,
        [(target, 0.0), (target, highest * 1.3)],
    )?;
    for option in rivals().chain([&view.recommended]) {
        let (radius, color) = match option {
            _ if *option == view.recommended => (6, ORANGE),
            _ if option.on_frontier => (4, INDIGO),
            _ => (3, GRAY),
        };
        chart.draw_series([Circle::new(point(option), radius, color.filled())])?;
    }
    for (number, option) in (1..).zip(numbered(view)) {
        let (x, y) = chart.backend_coord(&point(option));
        let font = ("sans-serif", 16).into_font().into();
        area.draw_text(&format!("{number}"), &font, (x + 8, y - 15))?;
    }
    legend(&mut chart, SeriesLabelPosition::UpperRight)
}

fn break_even(area: &Area<'_>, options: [&PlanOption; 2]) -> Drawn {
    let months = f64::from(MONTHS.max(options[0].break_even_month.unwrap_or(0) + 6));
    let spent = |option: &PlanOption, month: f64| {
        option.purchase_dollars + option.running_per_year_dollars * month / 12.0
    };
    let highest = most(options.iter().map(|option| spent(option, months)));
    let mut chart = axes(
        area,
        (months, "Months", &|x| format!("{x:.0}")),
        (highest, "", &|y| money(*y)),
    )?;
    for (option, color) in options.into_iter().zip([ORANGE, INDIGO]) {
        line(
            &mut chart,
            &option.name,
            color,
            [0.0, months].map(|month| (month, spent(option, month))),
        )?;
    }
    legend(&mut chart, SeriesLabelPosition::UpperLeft)
}

fn usage(area: &Area<'_>, view: &PlanView) -> Drawn {
    let points = &view.recommended.timeline;
    let (length, unit) = match view.period_seconds {
        172_800.0.. => (86_400.0, "Days"),
        7_200.0.. => (3_600.0, "Hours"),
        _ => (60.0, "Minutes"),
    };
    let number = |value: &f64| ((value * 100.0).round() / 100.0).to_string();
    let highest = most(points.iter().map(|point| point.capacity));
    let mut chart = axes(
        area,
        (view.period_seconds / length, unit, &number),
        (highest, &view.unit, &number),
    )?;
    line(
        &mut chart,
        "paid for",
        GRAY,
        points
            .iter()
            .map(|point| (point.seconds / length, point.capacity)),
    )?;
    line(
        &mut chart,
        "allocated",
        INDIGO,
        points
            .iter()
            .map(|point| (point.seconds / length, point.allocated)),
    )?;
    legend(&mut chart, SeriesLabelPosition::UpperRight)
}
