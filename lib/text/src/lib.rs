//! Reads text files that people, spreadsheets and Windows programs have saved.
//!
//! - [`decode`]: decodes UTF-8 and UTF-16, with or without a byte-order mark.
//! - [`Table`]: skips titles above a table, and reads rows whose cells are separated by `,`, `;`, tab or `|`.
//! - [`plain_name`]: normalises accents (Unicode NFC) and spaces, so that names that look equal are equal.
//! - [`loose_name`]: keeps only letters and digits, to compare names that people write in different ways.
//! - [`Row::number`]: reads numbers such as `1.234,5` and `1,234.5`.
//! - [`NoPhoto`]: tells by their names which files are no photos.
//!
//! `1,234` is an error if the file does not show whether it means 1234 or 1.234. The error names the line and the fix.

mod decode;
pub mod error;
mod name;
mod no_photo;
mod number;
mod retry_after;
mod segment;
mod table;
mod uri;

pub use decode::{Undecodable, decode, text};
pub use name::{folded, loose_name, plain_name, visible_name};
pub use no_photo::NoPhoto;
pub use number::narrow;
pub use retry_after::retry_after;
pub use segment::{Keep, path_segment};
pub use table::{Row, Table};
pub use uri::{hide_signature, hide_signatures, origin, photo_uri};
