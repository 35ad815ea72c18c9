//! Creates a report for decision makers: a single HTML file with tables, charts and explanations. It needs no other
//! files, and works on screen and paper, in light and dark mode.

use std::fmt::Write as _;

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

/// Escapes text for HTML.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            other => safe.push(other),
        }
    }
    safe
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

/// Escapes a sentence for HTML. What stands between backticks is a command or another name from code.
fn prose(text: &str) -> String {
    let pieces = text.split('`').enumerate();
    let piece = |(at, piece): (usize, &str)| match at % 2 {
        0 => escaped(piece),
        _ => format!("<code>{}</code>", escaped(piece)),
    };
    pieces.map(piece).collect()
}

impl Page {
    /// The page as HTML.
    pub fn html(&self) -> String {
        let title = escaped(&self.title);
        let mut html = format!(
            "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" \
             content=\"width=device-width, initial-scale=1\">\n<title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<h1>{title}</h1>\n"
        );
        for (class, text) in [("conclusion", &self.conclusion), ("about", &self.about)] {
            if !text.is_empty() {
                html += &format!("<p class=\"{class}\">{}</p>\n", escaped(text));
            }
        }
        let mut headings = 0;
        let is_folded = |headings: usize| self.open.is_some_and(|open| headings > open);
        for part in &self.parts {
            let Part::Heading(text) = part else {
                part.write(&mut html);
                continue;
            };
            if is_folded(headings) {
                html += "</details>\n";
            }
            headings += 1;
            match is_folded(headings) {
                true => html += &format!("<details>\n<summary>{}</summary>\n", escaped(text)),
                false => html += &format!("<h2>{}</h2>\n", escaped(text)),
            }
        }
        if is_folded(headings) {
            html += "</details>\n";
        }
        html + "</body>\n</html>\n"
    }
}

impl Part {
    fn write(&self, html: &mut String) {
        // Writing to a string cannot fail.
        let _ = match self {
            // This case does not occur: `Page::html` writes headings itself, because it knows which sections are
            // collapsed.
            Part::Heading(text) => writeln!(html, "<h2>{}</h2>", escaped(text)),
            Part::Text(text) => writeln!(html, "<p>{}</p>", prose(text)),
            Part::Terms(all) => {
                let one = |(name, text): &(String, String)| {
                    format!("<li><b>{}</b> {}</li>\n", escaped(name), escaped(text))
                };
                writeln!(
                    html,
                    "<ul class=\"terms\">\n{}</ul>",
                    all.iter().map(one).collect::<String>()
                )
            }
            Part::Table { head, rows } => {
                write_table(html, head, rows);
                Ok(())
            }
            Part::List(all) => {
                let one = |(first, more): &(String, Vec<String>)| {
                    let more: String = more
                        .iter()
                        .map(|line| format!("<br><small>{}</small>", escaped(line)))
                        .collect();
                    format!("<li>{}{more}</li>\n", escaped(first))
                };
                writeln!(html, "<ol>\n{}</ol>", all.iter().map(one).collect::<String>())
            }
            Part::Chart(chart) => {
                chart.write(html);
                Ok(())
            }
        };
    }
}

/// Writes a table. Each cell also carries its heading, for narrow screens: there, rows become paragraphs.
fn write_table(html: &mut String, head: &[String], rows: &[Vec<String>]) {
    let columns: Vec<_> = head.iter().map(|name| column(name)).collect();
    *html += "<table>\n<thead><tr>";
    for (name, _) in &columns {
        *html += &format!("<th>{}</th>", escaped(name));
    }
    *html += "</tr></thead>\n<tbody>\n";
    for row in rows {
        *html += "<tr>";
        for (cell, (name, shown)) in row.iter().zip(&columns) {
            *html += &format!("<td data-of=\"{}\">{}</td>", escaped(name), escaped(&shown(cell)));
        }
        *html += "</tr>\n";
    }
    *html += "</tbody>\n</table>\n";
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
        assert!(html.contains("<h2>one</h2>\n<p>of one</p>\n<details>\n<summary>two</summary>\n<p>of two</p>\n</details>\n<details>"));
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
        let mut html = String::new();
        table.write(&mut html);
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
