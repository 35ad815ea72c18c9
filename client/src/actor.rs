//! The OS user name of this process, which a client sends with its calls. If a caller has no credentials and needs
//! none, servers record its changes under this name. Otherwise they use the name in the credentials.

use std::ffi::CStr;

use tonic::metadata::{Ascii, MetadataValue};

/// Buffer size for one entry of the user database, in bytes.
const PASSWD_BYTES: usize = 16 * 1024;

/// Name of the OS user of this process, or `uid:N` if the user database does not have the user.
fn user_name() -> String {
    // SAFETY: getuid has no preconditions and cannot fail.
    let uid = unsafe { libc::getuid() };
    let mut buffer = vec![0; PASSWD_BYTES];
    // SAFETY: passwd is a plain C structure of integers and pointers, for which zeroes are a valid value.
    let mut entry: libc::passwd = unsafe { std::mem::zeroed() };
    let mut found: *mut libc::passwd = std::ptr::null_mut();
    // SAFETY: all pointers point to live values of the right types, and the length is that of `buffer`.
    let error = unsafe { libc::getpwuid_r(uid, &mut entry, buffer.as_mut_ptr(), buffer.len(), &mut found) };
    if error == 0 && !found.is_null() && !entry.pw_name.is_null() {
        // SAFETY: on success pw_name points to a NUL-terminated string inside `buffer`, which is still alive.
        let name = unsafe { CStr::from_ptr(entry.pw_name) };
        if let Ok(name) = name.to_str()
            && !name.is_empty()
        {
            return name.to_string();
        }
    }
    format!("uid:{uid}")
}

/// The user name as gRPC metadata, which allows only visible ASCII; other characters become `?`.
pub(super) fn actor() -> MetadataValue<Ascii> {
    let name: String = user_name()
        .chars()
        .map(|c| if c.is_ascii_graphic() { c } else { '?' })
        .collect();
    MetadataValue::try_from(name).unwrap_or_else(|_| MetadataValue::from_static("?"))
}
