//! `rebound sim policies`: lists the baselines, with their sources and settings. Most are models of how other systems
//! buy machines; some are variants of Rebound's own policy.

use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_sim::baseline::{BaselineKind, KNOWN};
use serde::Serialize;

#[derive(Serialize)]
struct BaselineView {
    name: &'static str,
    about: &'static str,
    source: &'static str,
    settings: Vec<Setting>,
}

#[derive(Serialize)]
struct Setting {
    name: &'static str,
    about: &'static str,
    usual: f64,
    /// The values that `rebound sim compare --tune` tries.
    tried: &'static [f64],
}

impl BaselineView {
    fn of(kind: &BaselineKind) -> BaselineView {
        let setting = |one: &rebound_sim::baseline::Setting| Setting {
            name: one.name,
            about: one.about,
            usual: one.usual,
            tried: one.tried,
        };
        BaselineView {
            name: kind.name,
            about: kind.about,
            source: kind.source,
            settings: kind.settings.iter().map(setting).collect(),
        }
    }
}

/// Runs `rebound sim policies`.
pub fn run(ctx: &mut Context) -> Result<Exit, Failure> {
    let all: Vec<BaselineView> = KNOWN.into_iter().map(BaselineView::of).collect();
    ctx.out.many(&all, |out, all| {
        out.line("These are our models of other systems, and variants of our policy. No code of those systems runs.")?;
        for one in all {
            out.line(&format!("{}: {}", one.name, one.about))?;
            out.line(&format!("  after {}", one.source))?;
            for setting in &one.settings {
                out.line(&format!(
                    "  :{}={}  {}",
                    setting.name, setting.usual, setting.about
                ))?;
            }
        }
        Ok(())
    })?;
    Ok(Exit::Ok)
}
