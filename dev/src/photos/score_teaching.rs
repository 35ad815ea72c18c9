//! `rebound photos score-shelves --answers`: measures what teaching gains on other photos. Start with [`run`].

use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Align, Table};
use rebound_shelf::catalogue::Catalogue;
use serde::Serialize;

use super::command::percent;
use super::gallery::Galleries;
use super::recognise::Process;
use super::score_shelves::{failed, recognise};
use super::shelves::figures::ShelfScore;
use super::shelves::person::Person;
use super::shelves::{Set, ShelvesArgs, results};

/// The command scores the photos after 0, 50 and 200 answers, and after the last answer.
const STEPS: [usize; 3] = [0, 50, 200];

/// The score of the other photos after `answers` answers.
#[derive(Serialize)]
struct Step {
    /// Fewer than wanted if nothing was left to ask.
    answers: usize,
    crops: usize,
    /// See [`Person::purity`].
    purity: [u64; 2],
    score: ShelfScore,
}

pub fn run(
    ctx: &mut Context,
    process: &mut Process,
    set: &Set,
    mut galleries: Galleries,
    catalogue: &Catalogue,
    args: &ShelvesArgs,
    answers: usize,
) -> Result<Exit, Failure> {
    let [taught, scored] = set.halves();
    if scored.boxes.is_empty() || !process.manifest.uses_pictures() {
        return Err(Failure::failed(
            "--answers needs two photos or more, and a recogniser that uses pictures",
        ));
    }
    let mut all = recognise(ctx, process, &taught, &galleries)?;
    let (mut person, mut steps) = (Person::new(&taught, catalogue.clone(), &all), Vec::<Step>::new());
    for wanted in STEPS.into_iter().filter(|step| *step < answers).chain([answers]) {
        person.answer_until(wanted);
        if person.answers < wanted {
            ctx.out.note(&format!(
                "Nothing is left to ask after {} answers",
                person.answers
            ));
        }
        galleries.learn(ctx, process, &taught, person.crops())?;
        all.extend(recognise(ctx, process, &scored, &galleries)?);
        steps.push(Step {
            answers: person.answers,
            crops: galleries.answered.len(),
            purity: person.purity(),
            score: scored.score(catalogue.clone(), &all, args.seed).map_err(failed)?,
        });
        if person.answers < wanted {
            break;
        }
    }
    if let Some(path) = &args.save {
        results::write(path, &all).map_err(failed)?;
    }
    ctx.out.one(&steps, |out, steps| out.table(&mut table(steps)))?;
    Ok(Exit::Ok)
}

fn table(steps: &[Step]) -> Table {
    let columns = steps.iter().map(|_| ("AFTER", Align::Right));
    let mut table = Table::new(&Vec::from_iter(
        [("FIGURE", Align::Left)].into_iter().chain(columns),
    ));
    let answers = steps.iter().map(|step| step.answers.to_string());
    let mut rows = vec![Vec::from_iter(["answers".to_owned()].into_iter().chain(answers))];
    for (
        column,
        Step {
            crops, purity, score, ..
        },
    ) in (1..).zip(steps)
    {
        let shares =
            score
                .rows()
                .into_iter()
                .chain([("the 20 largest groups: purity".into(), purity[0], purity[1])]);
        let shares = shares.filter(|(.., of)| *of > 0).map(|(what, count, of)| {
            (
                what,
                format!("{} of {of}", percent(Some(count as f64 / of as f64))),
            )
        });
        let seconds = score
            .processor_seconds_per_100_packs
            .map(|seconds| ("processor seconds for 100 packs".into(), format!("{seconds:.1}")));
        for (what, cell) in shares
            .chain(seconds)
            .chain([("crops in the gallery".into(), crops.to_string())])
        {
            let at = rows.iter().position(|row| row[0] == what).unwrap_or(rows.len());
            rows.resize(rows.len().max(at + 1), vec!["-".into(); 1 + steps.len()]);
            (rows[at][0], rows[at][column]) = (what, cell);
        }
    }
    for row in rows {
        table.row(row);
    }
    table
}
