//! Overrides single fields of a policy, as in `default:keep_percent=50:caps.instances=20`.

use toml::{Table, Value};

use super::{LoadedPolicy, parse};
use crate::exit::Failure;

/// Parses the policy `text` with `changes` applied. Each change is `FIELD=VALUE`, with the fields' names from policy
/// files.
///
/// # Errors
///
/// What is wrong with one of the changes.
pub fn changed(text: &str, name: &str, changes: &[&str]) -> Result<LoadedPolicy, Failure> {
    let wrong = |why: String| Failure::usage(format!("{name}: {why}")).at("policy");
    let mut file: Table = toml::from_str(text).map_err(|error| wrong(error.message().to_owned()))?;
    for change in changes {
        let (field, value) = change
            .split_once('=')
            .ok_or_else(|| wrong(format!("{change:?} has no =: write keep_percent=50")))?;
        let (table, key) = field
            .split_once('.')
            .map_or((None, field), |(table, key)| (Some(table), key));
        let place = match table {
            None => &mut file,
            Some(table) => {
                let inner = file.entry(table).or_insert_with(|| Value::Table(Table::new()));
                let inner = inner.as_table_mut();
                inner.ok_or_else(|| wrong(format!("{table} has no fields of its own that can be changed")))?
            }
        };
        // A value that is not valid TOML by itself, such as the duration `2m`, is read as text.
        let read = toml::from_str::<Table>(&format!("value = {value}")).ok();
        let read = read.and_then(|mut table| table.remove("value"));
        place.insert(
            key.to_owned(),
            read.unwrap_or_else(|| Value::String(value.to_owned())),
        );
    }
    let text = toml::to_string(&file).map_err(|error| wrong(error.to_string()))?;
    // Remove the line number from the error: it counts lines of the text generated above, which the user never sees.
    parse(&text, name).map_err(|failure| {
        let rest = failure
            .message
            .strip_prefix(name)
            .and_then(|rest| rest.split_once(": "));
        let message = rest.map(|(_, why)| format!("{name}: {why}"));
        Failure {
            message: message.unwrap_or(failure.message.clone()),
            ..failure
        }
    })
}

#[cfg(test)]
mod tests {
    use rebound_core::policy::Mode;

    use crate::policy::load;

    #[test]
    fn fields_are_changed_and_bad_ones_explained() {
        let own = load("default").unwrap().or(Mode::Act);
        let other = load("default:keep_percent=50:caps.instances=7:ready=2m")
            .unwrap()
            .or(Mode::Act);
        assert_eq!(
            (other.keep, other.caps.instances, other.ready),
            (500, 7, 120_000_000)
        );
        assert_eq!((other.share, other.caps.vcpus), (own.share, own.caps.vcpus));
        let wrong = |name: &str| load(name).unwrap_err().message;
        assert!(
            wrong("default:keep").contains("has no ="),
            "{}",
            wrong("default:keep")
        );
        assert!(wrong("default:kept=3").contains("unknown field `kept`"));
        assert!(wrong("default:keep_percent=-3").contains("write percent"));
    }
}
