//! `rebound web --users`: a link for each person of a list.

use std::io::{self, Read as _};
use std::path::Path;

use rebound_api::access::LinkView;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::clean;
use rebound_proto::v1;
use rebound_shelf::import::File;
use rebound_shelf::import::people::{self, BYTES_MAX, Known};
use serde::Serialize;

use super::{WebArgs, link};

#[derive(Serialize)]
struct Invited {
    #[serde(flatten)]
    link: LinkView,
    email: String,
}

impl Invited {
    fn cells(&self) -> [&str; 5] {
        let link = &self.link;
        let until = link.expires_at.as_deref().unwrap_or_default();
        [&link.name, &self.email, &link.role, &link.url, until]
    }
}

/// Prints the links that it could make, also if some rows get none. `template` has what all requests share.
pub(super) async fn invite(
    ctx: &mut Context,
    args: &WebArgs,
    path: &Path,
    mut template: v1::CreateLinkRequest,
) -> Result<Exit, Failure> {
    let unreadable =
        |error| Failure::usage(format!("{} cannot be read: {error}", path.display())).at("--users");
    let file = read(path).map_err(unreadable)?;
    let client = ctx.client();
    if template.environment.is_empty() {
        template.environment = client.who_am_i().await?.environment;
    }
    let holders = client.holders().await?.holders.into_iter();
    let known: Vec<Known> = holders
        .filter(|one| one.environment == template.environment)
        .map(|one| Known {
            name: one.name,
            role: one.role,
            revoked: one.revoked,
        })
        .collect();
    let role = if template.role.is_empty() {
        "rep"
    } else {
        template.role.as_str()
    };
    let rows = people::read(&file, role, &known)?;
    let (total, mut invited, mut exit) = (rows.len(), Vec::new(), Exit::Ok);
    for row in rows {
        let one = match row {
            Ok(one) => one,
            Err(error) => {
                eprintln!("{}", clean(&error.to_string()));
                exit = Exit::Usage;
                continue;
            }
        };
        if !one.is_new {
            let (place, name) = (format!("{}:{}", file.name, one.line), &one.name);
            ctx.out.note(&clean(&format!(
                "{place}: `{name}` exists already, so the link opens that person's account"
            )));
        }
        let request = v1::CreateLinkRequest {
            name: one.name,
            role: if one.is_new { one.role } else { String::new() },
            ..template.clone()
        };
        match link(&client, request, args).await {
            Ok(link) => invited.push(Invited {
                link,
                email: one.email,
            }),
            Err(failure) => {
                eprintln!(
                    "{}",
                    clean(&format!("{}:{}: {}", file.name, one.line, failure.text()))
                );
                exit = failure.exit;
                if !matches!(exit, Exit::Usage | Exit::Denied | Exit::Overloaded) {
                    eprintln!("The lines after it were not tried.");
                    break;
                }
            }
        }
    }
    if args.csv {
        write_csv(&invited)?;
    } else {
        ctx.out.many(&invited, |out, all| {
            // A table would cut links to the terminal's width.
            all.iter()
                .try_for_each(|one| out.line(&one.cells().map(clean).join("\t")))
        })?;
    }
    ctx.out.note(&format!(
        "{} of {total} rows got a link. Each works once.",
        invited.len()
    ));
    Ok(exit)
}

/// Reads at most one byte more than a list may have.
fn read(path: &Path) -> io::Result<File> {
    let (mut bytes, most) = (Vec::new(), BYTES_MAX as u64 + 1);
    if path == Path::new("-") {
        io::stdin().take(most).read_to_end(&mut bytes)?;
    } else {
        std::fs::File::open(path)?.take(most).read_to_end(&mut bytes)?;
    }
    let name = path.display().to_string();
    Ok(File { name, bytes })
}

fn write_csv(all: &[Invited]) -> io::Result<()> {
    let mut writer = csv::Writer::from_writer(io::stdout());
    // Without the byte-order mark, Excel misreads accents.
    writer.write_record(["\u{feff}name", "email", "role", "url", "expires_at"])?;
    for one in all {
        writer.write_record(one.cells())?;
    }
    writer.flush()
}
