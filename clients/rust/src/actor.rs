//! The OS user name of this process, which a client sends with its calls. If a caller has no credentials and needs
//! none, servers record its changes under this name. Otherwise they use the name in the credentials.

use tonic::metadata::{Ascii, MetadataValue};

/// Name of the OS user of this process, or `uid:N` if the user database does not have the user.
fn user_name() -> String {
    let name = uzers::get_current_username().and_then(|name| name.into_string().ok());
    name.filter(|name| !name.is_empty())
        .unwrap_or_else(|| format!("uid:{}", uzers::get_current_uid()))
}

/// The user name as gRPC metadata, which allows only visible ASCII; other characters become `?`.
pub(super) fn actor() -> MetadataValue<Ascii> {
    let name: String = user_name()
        .chars()
        .map(|c| if c.is_ascii_graphic() { c } else { '?' })
        .collect();
    MetadataValue::try_from(name).unwrap_or_else(|_| MetadataValue::from_static("?"))
}
