//! The shelf's side of a server: uploads, reports and their delivery, galleries, and head office's facts. It stands on
//! `rebound-service`, and reaches the world only through that package's backend.
//!
//! The public modules have the calls, each with its table of rules. What happens after a visit is closed begins in
//! `duties`.

use rebound_service::authz::Rule;

pub mod files;
pub mod insight;
pub mod shelf;
pub mod uploads;

mod answers;
mod catalogues;
mod deliveries;
mod duties;
mod experience;
mod facts;
mod galleries;
mod lessons;
mod notes;
mod open_uploads;
mod pack_groups;
mod pictures;
mod reports;
mod results;
mod revisions;
mod service;
mod teacher;
mod threads;
mod upload_memory;
mod usual_prices;

pub use service::ShelfService;

/// Every call of this package, such as `Shelf/Report`, with its rule.
pub fn rules() -> impl Iterator<Item = (&'static str, Rule)> {
    let groups = [
        shelf::Shelf::RULES,
        insight::Insight::RULES,
        files::Files::RULES,
        files::WorkerFiles::RULES,
        files::PassedOn::RULES,
        uploads::Uploads::RULES,
    ];
    groups.into_iter().flatten().copied()
}

#[cfg(test)]
mod tests;
