//! Charts with lines over time, or with points. The lines are SVG that stretches with the page. All text is HTML around
//! them, so that it stays readable at any width.

use maud::{Html, html};
use serde::Serialize;

use super::grouped;

/// Width and height of the coordinate system in which lines are drawn.
const SIZE: f64 = 2_000.0;
/// A linear axis has about this many labels.
const LABELS: f64 = 6.0;
/// An axis of a scatter plot is logarithmic if the largest value is more than this many times the median. On a linear
/// axis, that value would squeeze the others into a corner.
const SQUEEZED: f64 = 5.0;
/// Colours that are distinguishable with any kind of colour vision, on light and dark backgrounds (Okabe and Ito,
/// 2008).
const COLOURS: [&str; 7] = [
    "#0072b2", "#e69f00", "#009e73", "#d55e00", "#cc79a7", "#56b4e9", "#969696",
];

/// A data series on a chart.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Line {
    /// Name of the data series.
    pub name: String,
    /// Points of the data series.
    pub points: Vec<(f64, f64)>,
    /// Whether to draw separate marks instead of a line.
    pub marks: bool,
}

impl Line {
    /// Creates a step function: each value holds until the next point.
    pub fn steps(name: &str, points: Vec<(f64, f64)>) -> Line {
        let mut all: Vec<(f64, f64)> = Vec::new();
        let last = points.last().copied();
        for (at, value) in points {
            match all.last().copied() {
                Some((_, before)) if before == value => {}
                Some((_, before)) => all.extend([(at, before), (at, value)]),
                None => all.push((at, value)),
            }
        }
        all.extend(last.filter(|last| all.last() != Some(last)));
        Line {
            name: name.to_owned(),
            points: rounded(all),
            marks: false,
        }
    }

    /// Creates separate points without a line.
    pub fn marks(name: &str, points: Vec<(f64, f64)>) -> Line {
        Line {
            name: name.to_owned(),
            points: rounded(points),
            marks: true,
        }
    }
}

/// Rounds to three decimals, since finer differences are not visible.
fn rounded(points: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    let one = |number: f64| (number * 1_000.0).round() / 1_000.0;
    points.into_iter().map(|(x, y)| (one(x), one(y))).collect()
}

/// A chart.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Chart {
    /// What the chart shows.
    pub title: String,
    /// Label of the vertical axis.
    pub unit: String,
    /// Label of the horizontal axis; empty for hours since the start.
    pub across: String,
    /// The data series. If there are more series than colours, the colours repeat, and repeated marks are rings.
    pub lines: Vec<Line>,
}

/// An axis of a chart: the values at its ends, and whether it is logarithmic.
struct Axis {
    from: f64,
    to: f64,
    log: bool,
}

impl Axis {
    /// An axis for these values, with some room at its end. It is logarithmic if the chart has only separate marks
    /// (`marks`), all values are above 0, and one is much larger than the others. Otherwise it begins at 0.
    fn of(values: impl Iterator<Item = f64>, marks: bool) -> Axis {
        let mut all: Vec<f64> = values.collect();
        all.sort_by(f64::total_cmp);
        let (least, max) = (all.first().copied(), all.last().copied());
        let (least, max) = (least.unwrap_or(0.0), max.filter(|max| *max > 0.0).unwrap_or(1.0));
        let median = all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or(0.0);
        if marks && least > 0.0 && max > median * SQUEEZED {
            Axis {
                from: least / 1.2,
                to: max * 1.2,
                log: true,
            }
        } else {
            Axis {
                from: 0.0,
                to: max * 1.05,
                log: false,
            }
        }
    }

    /// Where a value is on the axis, from 0 to 1.
    fn place(&self, value: f64) -> f64 {
        if self.log {
            (value / self.from).ln() / (self.to / self.from).ln()
        } else {
            (value - self.from) / (self.to - self.from)
        }
    }

    /// The values at which the axis gets a label. On a logarithmic axis they are one, two or five times a power of ten.
    /// On a linear axis they are multiples of such a number.
    fn labels(&self) -> Vec<f64> {
        let power = |value: f64| 10f64.powf(value.log10().floor());
        if self.log {
            let steps = if self.to / self.from > 100.0 {
                &[1.0][..]
            } else {
                &[1.0, 2.0, 5.0]
            };
            let mut all = Vec::new();
            let mut ten = power(self.from);
            while ten <= self.to {
                all.extend(steps.iter().map(|step| step * ten));
                ten *= 10.0;
            }
            all.retain(|one| (self.from..=self.to).contains(one));
            return all;
        }
        let least = (self.to - self.from) / LABELS;
        let steps = [1.0, 2.0, 5.0, 10.0].map(|step| step * power(least));
        let step = steps.into_iter().find(|step| *step >= least).unwrap_or(least);
        let count = (self.to / step) as u32;
        (0..=count).map(|at| f64::from(at) * step).collect()
    }
}

/// A value on an axis as text, without needless decimals.
fn label(value: f64) -> String {
    let text = format!("{value:.3}");
    grouped(text.trim_end_matches('0').trim_end_matches('.'))
}

impl Chart {
    /// The chart as HTML: its legend, its axes, and its lines as SVG.
    pub(super) fn render(&self) -> Html {
        let points = || self.lines.iter().flat_map(|line| &line.points);
        let marks = self.lines.iter().all(|line| line.marks);
        let mut wide = Axis::of(points().map(|point| point.0), marks);
        if !marks {
            // A chart with lines ends where the lines end, so remove the extra room that [`Axis::of`] left.
            wide.to = points().map(|point| point.0).fold(1e-9, f64::max);
        }
        let mut high = Axis::of(points().map(|point| point.1), marks);
        if !high.log {
            // Let the axis reach at least 1, so that a hundredth of a percent of late photos does not look like many.
            high.to = high.to.max(1.0);
        }
        let across = match &*self.across {
            "" => "hours",
            across => across,
        };
        let style = |side: &str, axis: &Axis, value: f64| format!("{side}:{:.2}%", axis.place(value) * 100.0);
        html! {
            figure {
                figcaption { (self.title) }
                @if self.lines.len() > 1 { (self.legend()) }
                p.unit { (self.unit) }
                div.plot {
                    @for value in high.labels() { span.y style=(style("bottom", &high, value)) { (label(value)) } }
                    @for value in wide.labels() { span.x style=(style("left", &wide, value)) { (label(value)) } }
                    (self.svg(&wide, &high))
                }
                p.across { (across) }
            }
        }
    }

    /// Each line with its colour, and whether an earlier line has that colour too.
    fn coloured(&self) -> impl Iterator<Item = (&Line, &'static str, bool)> {
        let lines = self.lines.iter().enumerate();
        lines.map(|(at, line)| (line, COLOURS[at % COLOURS.len()], at >= COLOURS.len()))
    }

    fn legend(&self) -> Html {
        let kind = |line: &Line, repeats: bool| match (line.marks, repeats) {
            (true, true) => "ring",
            (true, false) => "dot",
            (false, _) => "line",
        };
        html! {
            ul.legend {
                @for (line, colour, repeats) in self.coloured() {
                    li { i class=(kind(line, repeats)) style={ "color:" (colour) } {} (line.name) }
                }
            }
        }
    }

    fn svg(&self, wide: &Axis, high: &Axis) -> Html {
        let x = |value: f64| (wide.place(value) * SIZE).round();
        let y = |value: f64| ((1.0 - high.place(value)) * SIZE).round();
        let places = |line: &Line, text: fn(f64, f64) -> String| {
            let mut all: Vec<String> = line.points.iter().map(|at| text(x(at.0), y(at.1))).collect();
            all.dedup();
            all
        };
        // A line of no length with round ends is a dot, which does not stretch with the chart.
        let dots = |line: &Line| places(line, |x, y| format!("M{x} {y}h0")).concat();
        let way = |line: &Line| places(line, |x, y| format!("{x},{y}")).join(" ");
        let grid: String = high
            .labels()
            .into_iter()
            .map(|at| format!("M0 {}H{SIZE}", y(at)))
            .collect();
        html! {
            svg viewBox=(format!("0 0 {SIZE} {SIZE}")) preserveAspectRatio="none" {
                path.grid d=(grid) {}
                @for (line, colour, repeats) in self.coloured() {
                    @if line.marks {
                        path.mark stroke=(colour) d=(dots(line)) {}
                        @if repeats { path.hole d=(dots(line)) {} }
                    } @else {
                        polyline stroke=(colour) points=(way(line)) {}
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_large_value_makes_the_axis_logarithmic() {
        let costs = [16.0, 17.0, 21.0, 35.0, 346.0];
        let axis = Axis::of(costs.into_iter(), true);
        assert!(axis.log);
        assert!(Axis::of([16.0, 16.0, 86.0, 346.0].into_iter(), true).log);
        // On a linear axis, 16 and 21 would be only a hundredth of its length apart.
        assert!(axis.place(21.0) - axis.place(16.0) > 0.05);
        assert_eq!(axis.labels(), [20.0, 50.0, 100.0, 200.0]);
        assert!(
            !Axis::of(costs.into_iter(), false).log,
            "lines over time begin at 0"
        );
        assert!(
            !Axis::of([0.0, 1.0, 90.0].into_iter(), true).log,
            "0 has no logarithm"
        );
    }

    #[test]
    fn labels_are_round_and_few() {
        let labels = |max: f64| -> Vec<String> {
            let axis = Axis::of([max].into_iter(), false);
            axis.labels().into_iter().map(label).collect()
        };
        assert_eq!(labels(24.0), ["0", "5", "10", "15", "20", "25"]);
        assert_eq!(
            labels(19_000.0),
            ["0", "5\u{202f}000", "10\u{202f}000", "15\u{202f}000"]
        );
        assert_eq!(labels(0.3), ["0", "0.1", "0.2", "0.3"]);
        assert_eq!(labels(0.0), ["0", "0.2", "0.4", "0.6", "0.8", "1"]);
    }
}
