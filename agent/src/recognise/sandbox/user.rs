//! Who a program seems to be. On the machine it is always the agent's user.

use std::io;

/// The id of the user and the group of a version that is no image.
pub const NOBODY: u32 = 65534;

/// A program's user, found as Docker finds it.
#[derive(Debug)]
pub struct User {
    pub name: String,
    pub uid: u32,
    pub gid: u32,
    pub home: String,
    /// The texts of `/etc/passwd` and `/etc/group`. Both list this user, since libraries such as PyTorch look it up.
    pub passwd: String,
    pub group: String,
}

impl User {
    /// `stated` is an image's `USER` or `USER:GROUP`, each a name or a number. The other two are the image's files.
    pub fn find(stated: Option<&str>, passwd: &str, group: &str) -> io::Result<User> {
        let Some(stated) = stated else {
            let first = |line: String, rest: &str| format!("{line}\n{rest}");
            let passwd = first(format!("nobody:x:{NOBODY}:{NOBODY}::/tmp:/bin/sh"), passwd);
            return User::find(
                Some("nobody"),
                &passwd,
                &first(format!("nogroup:x:{NOBODY}:"), group),
            );
        };
        let (user, stated_group) = stated.split_once(':').unwrap_or((stated, ""));
        let user = if user.is_empty() { "0" } else { user };
        let listed = line(passwd, user);
        let field = |at: usize| {
            listed
                .as_ref()?
                .get(at)
                .copied()
                .filter(|field| !field.is_empty())
        };
        let uid = number(field(2).unwrap_or(user), "/etc/passwd")?;
        let gid = match line(group, stated_group) {
            _ if stated_group.is_empty() => field(3).unwrap_or("0"),
            Some(listed) => listed[2],
            None => stated_group,
        };
        let gid = number(gid, "/etc/group")?;
        let name = field(0).unwrap_or(if uid == 0 { "root" } else { "user" });
        let home = field(5).unwrap_or("/");
        let with = |file: &str, id: u32, added: String| match line(file, &id.to_string()) {
            Some(_) => file.to_owned(),
            None => format!("{added}\n{file}"),
        };
        Ok(User {
            passwd: with(passwd, uid, format!("{name}:x:{uid}:{gid}::{home}:/bin/sh")),
            group: with(group, gid, format!("{name}:x:{gid}:")),
            name: name.to_owned(),
            home: home.to_owned(),
            uid,
            gid,
        })
    }
}

/// The fields of the first line with this name or id. There are at least three.
fn line<'a>(file: &'a str, wanted: &str) -> Option<Vec<&'a str>> {
    let mut lines = file.lines().map(|line| Vec::from_iter(line.split(':')));
    lines.find(|fields| matches!(fields[..], [name, _, id, ..] if name == wanted || id == wanted))
}

fn number(id: &str, file: &str) -> io::Result<u32> {
    // Images without these files still say `USER root`.
    let id = if id == "root" { "0" } else { id };
    id.parse().map_err(|_| {
        io::Error::other(format!(
            "the image runs as {id:?}, and its {file} has no such name"
        ))
    })
}
