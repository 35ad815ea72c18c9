//! Creates a report for decision makers: a single HTML file with tables, charts and explanations. It needs no other
//! files, and works on screen and paper, in light and dark mode.

use maud::{DOCTYPE, Html, html};
use serde::Serialize;

mod chart;

pub use chart::{Chart, Line};

/// The style sheet of all pages.
const STYLE: &str = include_str!("report/style.css");

/// A report as an HTML page.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Page {
    /// The page's title.
    pub title: String,
    /// What the reader should take away, in one or two sentences. The page begins with it.
    pub conclusion: String,
    /// A summary of the report, in one or two sentences.
    pub about: String,
    /// The page's content, in order.
    pub parts: Vec<Part>,
    /// Number of sections that are expanded at first. The later ones are collapsed until a click. `None`: all are
    /// expanded.
    pub open: Option<usize>,
}

/// An element of a page.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// A heading.
    Heading(String),
    /// A paragraph.
    Text(String),
    /// Names, and what each means.
    Terms(Vec<(String, String)>),
    /// A table. The first column is text. The others are plain numbers: the page groups their digits. If a heading ends
    /// with ` s`, such as `p50 s`, its column has seconds, which the page shows as minutes.
    Table {
        head: Vec<String>,
        rows: Vec<Vec<String>>,
    },
    /// A numbered list. Each item has additional lines below it.
    List(Vec<(String, Vec<String>)>),
    /// A chart.
    Chart(Chart),
}

/// Groups the digits of a number: `20 000`, with a narrow space that does not break. Other text stays as it is.
pub fn grouped(number: &str) -> String {
    let (whole, rest) = number
        .split_once('.')
        .map_or((number, None), |(whole, rest)| (whole, Some(rest)));
    if whole.is_empty() || !whole.bytes().all(|byte| byte.is_ascii_digit()) {
        return number.to_owned();
    }
    let mut text = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at).is_multiple_of(3) {
            text.push('\u{202f}');
        }
        text.push(digit);
    }
    rest.map_or(text.clone(), |rest| format!("{text}.{rest}"))
}

/// How the page shows a column of a table: its heading, and a function that formats its cells. Seconds become minutes,
/// percentiles become words, and digits are grouped.
fn column(head: &str) -> (String, fn(&str) -> String) {
    let minutes = |cell: &str| match cell.parse::<f64>() {
        Ok(seconds) => grouped(&format!("{:.1}", seconds / 60.0)),
        Err(_) => cell.to_owned(),
    };
    let Some(name) = head.strip_suffix(" s") else {
        return (head.to_owned(), grouped);
    };
    let percentile = name.strip_prefix('p').and_then(|rest| {
        let digits = rest.trim_end_matches(" age");
        digits.bytes().all(|byte| byte.is_ascii_digit()).then_some(digits)
    });
    let name = percentile.map_or(name.to_owned(), |share| format!("{share} % done in"));
    (format!("{name}, min"), minutes)
}

/// A sentence. What stands between backticks is a command or another name from code.
fn prose(text: &str) -> Html {
    html! {
        @for (at, piece) in text.split('`').enumerate() {
            @if at % 2 == 0 { (piece) } @else { code { (piece) } }
        }
    }
}

impl Page {
    /// The page as HTML.
    pub fn html(&self) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) }
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body {
                    h1 { (self.title) }
                    @for (class, text) in [("conclusion", &self.conclusion), ("about", &self.about)] {
                        @if !text.is_empty() { p class=(class) { (text) } }
                    }
                    (self.sections())
                }
            }
        };
        page.into_string() + "\n"
    }

    /// The parts, with the sections after the open ones collapsed.
    fn sections(&self) -> Html {
        let is_heading = |part: &Part| matches!(part, Part::Heading(_));
        let mut headings = (0..self.parts.len()).filter(|at| is_heading(&self.parts[*at]));
        let first_folded = self.open.and_then(|open| headings.nth(open));
        let (open, folded) = self.parts.split_at(first_folded.unwrap_or(self.parts.len()));
        html! {
            @for part in open { (part.render()) }
            @for section in folded.chunk_by(|_, next| !is_heading(next)) {
                details {
                    @for part in section {
                        @if let Part::Heading(text) = part { summary { (text) } } @else { (part.render()) }
                    }
                }
            }
        }
    }
}

impl Part {
    fn render(&self) -> Html {
        match self {
            Part::Heading(text) => html! { h2 { (text) } },
            Part::Text(text) => html! { p { (prose(text)) } },
            Part::Terms(all) => html! {
                ul.terms { @for (name, text) in all { li { b { (name) } " " (text) } } }
            },
            Part::Table { head, rows } => table(head, rows),
            Part::List(all) => html! {
                ol { @for (first, more) in all { li { (first) @for line in more { br; small { (line) } } } } }
            },
            Part::Chart(chart) => chart.render(),
        }
    }
}

/// A table. Each cell also carries its heading, for narrow screens: there, rows become paragraphs.
fn table(head: &[String], rows: &[Vec<String>]) -> Html {
    let columns: Vec<_> = head.iter().map(|name| column(name)).collect();
    html! {
        table {
            thead { tr { @for (name, _) in &columns { th { (name) } } } }
            tbody {
                @for row in rows {
                    tr { @for (cell, (name, shown)) in row.iter().zip(&columns) { td data-of=(name) { (shown(cell)) } } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_needs_nothing_else_and_shows_what_it_was_given() {
        let page = Page {
            title: "A <b> & \"c\"".into(),
            conclusion: "It <pays>.".into(),
            parts: vec![
                Part::Heading("Costs".into()),
                Part::Text("`a<b` says more".into()),
                Part::Table {
                    head: vec!["policy".into(), "USD".into()],
                    rows: vec![vec!["<script>".into(), "1.5".into()]],
                },
                Part::List(vec![("first".into(), vec!["because".into()])]),
                Part::Chart(Chart {
                    title: "Machines".into(),
                    unit: "machines".into(),
                    lines: vec![
                        Line::steps("a & b", vec![(0.0, 1.0), (60.0, 3.0)]),
                        Line::marks("c", vec![(30.0, 2.0)]),
                    ],
                    ..Chart::default()
                }),
            ],
            ..Page::default()
        };
        let html = page.html();
        assert!(html.contains("A &lt;b&gt; &amp; &quot;c&quot;") && html.contains("&lt;script&gt;"));
        assert!(html.contains("<svg") && html.contains("a &amp; b") && html.contains("It &lt;pays&gt;."));
        assert!(html.contains("<p><code>a&lt;b</code> says more</p>"));
        for outside in ["http-equiv", "<script", "src=", "url(", "@import"] {
            assert!(!html.contains(outside), "{outside}");
        }
    }

    #[test]
    fn headings_after_the_open_ones_are_folded() {
        let page = Page {
            parts: ["one", "two", "three"]
                .iter()
                .flat_map(|name| [Part::Heading(name.to_string()), Part::Text(format!("of {name}"))])
                .collect(),
            open: Some(1),
            ..Page::default()
        };
        let html = page.html();
        assert!(html.contains(
            "<h2>one</h2><p>of one</p><details><summary>two</summary><p>of two</p></details><details>"
        ));
        assert_eq!(
            (
                html.matches("<details>").count(),
                html.matches("</details>").count()
            ),
            (2, 2)
        );
    }

    #[test]
    fn tables_have_minutes_and_grouped_digits() {
        let table = Part::Table {
            head: ["policy", "photos", "p99 s", "USD"].map(str::to_owned).to_vec(),
            rows: vec![["default", "1300000", "870", "16.09"].map(str::to_owned).to_vec()],
        };
        let html = table.render().into_string();
        for cell in [
            "<th>99 % done in, min</th>",
            ">14.5<",
            ">1\u{202f}300\u{202f}000<",
            ">16.09<",
            ">default<",
        ] {
            assert!(html.contains(cell), "{cell}: {html}");
        }
        assert_eq!(grouped("12345.678"), "12\u{202f}345.678");
        assert_eq!(grouped("2026-11-22"), "2026-11-22");
    }
}
