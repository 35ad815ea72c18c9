//! Reads a list of people who are to get links. Start with [`read`].

use std::collections::{BTreeMap, BTreeSet};

use rebound_text::error::FileError;
use rebound_text::{Row, Table, loose_name, plain_name};

use super::cells::is_blank;
use super::file::{Sheet, sheets};
use super::vocabulary::{REP, REP_EMAIL, STORE, STORE_NAME, STORE_NUMBER};
use super::{File, Kind, TableReport, Warning, noise};
use crate::catalogue::Catalogue;

/// Maximum size of a list, in bytes.
pub const BYTES_MAX: usize = 2 << 20;
/// Maximum number of rows in a list. An environment has room for as many unused links.
const ROWS_MAX: usize = 1_000;
/// The roles that a list may give. None of them reaches beyond its environment.
const ROLES: [&str; 4] = ["rep", "reader", "submitter", "operator"];
/// Unlike a comma, these are never part of a name.
const SEPARATORS: [char; 3] = [';', '\t', '|'];

/// The headers of each column as loose names, the best first.
const LOGIN: &str = "username user login benutzername benutzer utilisateur usuario";
const NAME: &str =
    "fullname displayname employeename name names nom nombre person people employee mitarbeiter reps";
/// A directory's whole name. It stands in for a first and a last name that are lacking.
const DISPLAY: &str = "displayname anzeigename";
/// Beside a surname, `name` is the first name, and the other way round.
const FIRST: &str = "firstname givenname forename vorname prenom nombre name";
const LAST: &str = "lastname surname familyname nachname familienname apellidos apellido nom name";
const EMAIL: &str = "email emailaddress mail emailadresse courriel correo primaryemail";
/// Entra ID's name for signing in. It stands in for an address that is lacking.
const PRINCIPAL: &str = "userprincipalname benutzerprinzipalname";
/// A column whose header begins like this has somebody else's address, which must not get her link.
const OTHERS: &str = "manager linemanager supervisor reportsto vorgesetzte store shop outlet filial";
/// A directory's columns that say whether an account is on, each with the values that mean no.
const SWITCHES: [(&str, &str); 2] = [
    (
        "accountenabled enabled active status",
        "false falsch faux falso no nein non 0 suspended archived disabled inactive deprovisioned",
    ),
    (
        "suspended blockcredential blocksignin blocksigninyesno anmeldeinformationenblockieren isdeleted",
        "true wahr vrai verdadero yes ja oui si 1",
    ),
];
const ROLE: &str = "role rolle rol";

/// A row that can get a link.
#[derive(Debug)]
pub struct Invitee {
    pub line: u64,
    pub name: String,
    pub role: String,
    /// For a mail merge; may be empty.
    pub email: String,
    /// False if she exists, with this role.
    pub is_new: bool,
}

/// Somebody whom the environment has.
pub struct Known {
    pub name: String,
    pub role: String,
    pub revoked: bool,
}

/// Reads text or a workbook, with or without a header. Returns each row's person, or why it gets no link. `role` is for
/// rows that name none. No row changes a role or undoes a revocation.
///
/// # Errors
///
/// If the file cannot be read, names nobody, or is too long.
pub fn read(file: &File, role: &str, known: &[Known]) -> Result<Vec<Result<Invitee, FileError>>, FileError> {
    let refuse = |problem: String, fix: &str| Err(FileError::whole(&file.name, problem, fix));
    if file.bytes.len() > BYTES_MAX {
        return refuse(
            format!("has more than {} MiB", BYTES_MAX >> 20),
            "keep only the people",
        );
    }
    let sheets = sheets(file, None).map_err(|error| FileError {
        fix: "save it as XLSX without a password, or as CSV in UTF-8".to_owned(),
        ..error
    })?;
    // Beside a sheet with a header, those without one are notes.
    let has_header = |sheet: &Sheet| sheet.table(is_header).is_some();
    let needs_header = sheets.iter().any(has_header);
    let mut lists = sheets
        .iter()
        .filter(|sheet| !needs_header || has_header(sheet))
        .map(rows)
        .filter(|rows| !rows.is_empty());
    let Some(rows) = lists.next() else {
        return refuse("names nobody".to_owned(), "write one person in each line");
    };
    if lists.next().is_some() {
        return refuse(
            "has several sheets".to_owned(),
            "paste the people, or save their sheet alone",
        );
    }
    if rows.len() > ROWS_MAX {
        return refuse(format!("has more than {ROWS_MAX} rows"), "invite them in parts");
    }
    let mut namesakes: BTreeMap<String, Vec<&Known>> = BTreeMap::new();
    for one in known {
        namesakes
            .entry(plain_name(&one.name).to_lowercase())
            .or_default()
            .push(one);
    }
    let mut lines: BTreeMap<String, u64> = BTreeMap::new();
    let checked = rows.into_iter().map(|row| -> Result<Invitee, FileError> {
        let mut one = row?;
        if one.role.is_empty() {
            role.clone_into(&mut one.role);
        }
        let key = one.name.to_lowercase();
        let alike = namesakes.get(&key).into_iter().flatten().copied();
        let known = alike.max_by_key(|known| known.name == one.name);
        if let Some((problem, fix)) = fault(&one, known, lines.get(&key).copied()) {
            return Err(FileError::at(&file.name, one.line, "", problem, fix));
        }
        lines.insert(key, one.line);
        one.is_new = known.is_none();
        Ok(one)
    });
    Ok(checked.collect())
}

/// Why a row gets no link, and what helps. `earlier` is the line that has the same name.
fn fault(one: &Invitee, known: Option<&Known>, earlier: Option<u64>) -> Option<(String, &'static str)> {
    let Invitee {
        name, role, email, ..
    } = one;
    // The links go back into a spreadsheet.
    let formula = [name, email]
        .into_iter()
        .find(|text| text.starts_with(['=', '+', '-', '@', '#']));
    Some(if !name.contains(char::is_alphanumeric) || is_blank(name) {
        ("has no name".to_owned(), "add one")
    } else if name.contains(char::is_control) {
        (
            "has an invisible character in its name".to_owned(),
            "type the name again",
        )
    } else if let Some(text) = formula {
        (
            format!("`{text}` looks like a formula or a comment"),
            "begin with a letter or a digit",
        )
    } else if !ROLES.contains(&role.as_str()) {
        (
            format!("a list cannot give the role `{role}`"),
            "write rep, reader, submitter or operator",
        )
    } else if let Some(line) = earlier {
        (
            format!("`{name}` is in line {line} too"),
            "give two people two names",
        )
    } else {
        match known? {
            known if known.name != *name => (
                format!("`{}` exists already", known.name),
                "spell the name that way, or give a new person another one",
            ),
            known if known.revoked => (
                format!("`{name}` was revoked"),
                "let her in again, or add her namesake alone",
            ),
            known if known.role != *role => (
                format!("`{name}` has the role {}, not {role}", known.role),
                "write that role, or change it for this person alone",
            ),
            _ => return None,
        }
    })
}

fn invitee(line: u64, name: &str, role: &str, email: &str) -> Invitee {
    let name = if name.trim().is_empty() { email } else { name };
    Invitee {
        line,
        name: plain_name(&name.replace(['\u{200b}', '\u{feff}'], "")),
        role: plain_name(role).to_lowercase(),
        email: plain_name(email),
        is_new: true,
    }
}

/// At most one row more than a list may have.
fn rows(sheet: &Sheet) -> Vec<Result<Invitee, FileError>> {
    let Some(table) = sheet.table(is_header) else {
        let lines = (1..).zip(sheet.text().unwrap_or_default().lines());
        let typed = lines.map(|(line, text)| without_header(&sheet.name, line, &split(text)));
        let cells = sheet.cells().iter();
        let cells = cells.map(|(line, cells)| without_header(&sheet.name, *line, cells));
        return typed.chain(cells).flatten().take(ROWS_MAX + 1).collect();
    };
    let parts = name_columns(&table.first);
    let [email, role, principal, rep_email, display, vague_name] =
        [EMAIL, ROLE, PRINCIPAL, REP_EMAIL, DISPLAY, "name"].map(|headers| column(&table.first, headers));
    let (email, of_stores) = (rep_email.or(email), is_of_stores(&table.first));
    if of_stores && parts == [None; 2] {
        return vec![Err(table.first.error(
            "",
            "is a list of stores without their reps",
            "add a column `rep`",
        ))];
    }
    let switches = SWITCHES.map(|(headers, off)| (column(&table.first, headers).filter(|_| !of_stores), off));
    // Exports repeat their header on each page.
    let head = table.first.clone();
    let is_head = |row: &Row<'_>| row.cells().eq(head.cells());
    let person = |row: Row<'_>| {
        if noise::is_footer(&row) {
            return Err(row.error(
                "",
                "looks like the end of a table",
                "if it is a person, add that one alone",
            ));
        }
        let cell = |at: Option<usize>| at.map_or("", |at| row.get(at).trim_end_matches(';'));
        if switches
            .iter()
            .any(|(at, off)| off.split(' ').any(|value| value == loose_name(cell(*at))))
        {
            return Err(row.error(
                "",
                "this account is disabled",
                "if she needs access, add her alone",
            ));
        }
        let email = email.or_else(|| guess_email_column(&head, &row));
        let email = if cell(email).trim().is_empty() {
            principal
        } else {
            email
        };
        // Beside one part of a name, `name` can also be the whole.
        let name = match parts.map(cell) {
            [first, whole] if parts[1] == vague_name && whole.starts_with(&format!("{first} ")) => {
                whole.to_owned()
            }
            [whole, last] if parts[0] == vague_name && whole.ends_with(&format!(" {last}")) => {
                whole.to_owned()
            }
            both => both.join(" "),
        };
        let name = if name.trim().is_empty() {
            cell(display)
        } else {
            &name
        };
        let email = guest_address(cell(email)).unwrap_or_else(|| cell(email).to_owned());
        Ok(invitee(row.line, name, cell(role), &email))
    };
    // A rep has many stores, and a store may have no rep.
    let mut reps = BTreeSet::from([String::new()]);
    let written = table.filter(|row| {
        !row.as_ref().is_ok_and(|row| {
            is_head(row)
                || of_stores
                    && parts[0].is_some_and(|at| !reps.insert(plain_name(row.get(at)).to_lowercase()))
        })
    });
    written
        .take(ROWS_MAX + 1)
        .map(|row| row.and_then(person))
        .collect()
}

/// Finds her address by its looks, because address books have many names for its column.
fn guess_email_column(head: &Row<'_>, row: &Row<'_>) -> Option<usize> {
    head.cells().zip(row.cells()).position(|(header, cell)| {
        // Microsoft's lists of aliases are no addresses: they are JSON, or begin with `SMTP:`.
        cell.contains('@')
            && !cell.contains(':')
            && !OTHERS
                .split(' ')
                .any(|other| loose_name(header).starts_with(other))
    })
}

/// Entra ID calls the guest `a@b.com` `a_b.com#EXT#@TENANT`, where no mail arrives. `None` for anybody else.
fn guest_address(principal: &str) -> Option<String> {
    let (mailbox, domain) = principal.split_once("#EXT#@")?.0.rsplit_once('_')?;
    Some(format!("{mailbox}@{domain}"))
}

/// In such a list, `name` is the store's. A list of people may name each one's store too, but behind her.
fn is_of_stores(head: &Row<'_>) -> bool {
    let store = [STORE_NUMBER, STORE, STORE_NAME]
        .into_iter()
        .filter_map(|headers| column(head, headers))
        .min();
    let has = |headers| column(head, headers).is_some();
    store.is_some()
        && (has(REP)
            || has(REP_EMAIL)
            || (store == Some(0) && !has(LOGIN) && !has(ROLE) && column(head, FIRST) == column(head, LAST)))
}

/// The reps of all stores, if an import has a list of stores.
pub fn listed_reps(tables: &[TableReport], catalogue: &Catalogue) -> Vec<String> {
    let has_stores = tables.iter().any(|table| table.kind == Some(Kind::Stores));
    let reps = catalogue
        .stores
        .iter()
        .map(|store| &store.rep)
        .filter(|rep| has_stores && !rep.is_empty());
    BTreeSet::from_iter(reps).into_iter().cloned().collect()
}

/// The warning about those of [`listed_reps`] who match nobody.
pub fn unmatched_reps(names: Vec<String>) -> Option<Warning> {
    let problem =
        "reps of stores match nobody who can sign in; invite them, or spell them as in the list of people"
            .to_owned();
    (!names.is_empty()).then(|| Warning {
        problem,
        count: names.len(),
        examples: names.into_iter().take(5).collect(),
    })
}

/// The columns that together name a person.
fn name_columns(head: &Row<'_>) -> [Option<usize>; 2] {
    let [login, name, first, last] = [LOGIN, NAME, FIRST, LAST].map(|headers| column(head, headers));
    let rep = column(head, REP);
    if is_of_stores(head) {
        return [rep.or(column(head, REP_EMAIL)), None];
    }
    let name = column(head, "fullname displayname repname salesrep")
        .or(name)
        .or(rep);
    match (login, first.zip(last)) {
        (None, Some((one, other))) if one != other => [first, last],
        _ => [login.or(name).or(first).or(last), None],
    }
}

fn column(row: &Row<'_>, headers: &str) -> Option<usize> {
    // Google adds remarks to its headers, as in `Status [READ ONLY]`.
    let cells = Vec::from_iter(
        row.cells()
            .map(|cell| loose_name(cell.split(" [").next().unwrap_or(cell))),
    );
    headers
        .split(' ')
        .find_map(|header| cells.iter().position(|cell| cell == header))
}

fn is_header(row: &Row<'_>) -> bool {
    let has = |headers| column(row, headers).is_some();
    // Except at the very start, `rep` and `user` are rather meant as roles.
    let is_role =
        |at: usize| (row.line, at) != (1, 0) && ["rep", "user"].contains(&loose_name(row.get(at)).as_str());
    let names =
        |headers| column(row, headers).is_some_and(|at| !is_role(at) || has(ROLE) || is_of_stores(row));
    // A spreadsheet that expects semicolons may add some to each line of a list with commas.
    let padding: &[char] = if row.cells().count() > 1 { &[';'] } else { &[] };
    row.cells()
        .all(|cell| !cell.trim_end_matches(padding).contains(SEPARATORS) && !cell.contains('@'))
        && (names(LOGIN)
            || names(NAME)
            || names(REP)
            || has(REP_EMAIL)
            || has(PRINCIPAL)
            || has(EMAIL)
            || has(FIRST)
            || has(LAST)
            || (row.line == 1 && has(ROLE) && row.cells().count() == 1))
}

/// False if the row was read with the wrong separator.
fn is_split(row: &Row<'_>) -> bool {
    row.cells().all(|cell| !cell.contains(SEPARATORS))
}

/// The cells of a typed line. Each line may have a separator of its own.
fn split(line: &str) -> Vec<String> {
    match Table::find("", line, is_split) {
        Some(table) => table.first.cells().map(str::to_owned).collect(),
        None => line.split(SEPARATORS).map(str::to_owned).collect(),
    }
}

/// Tells a name, a role and an address apart by their looks. `None`: the row is empty.
fn without_header(file: &str, line: u64, cells: &[String]) -> Option<Result<Invitee, FileError>> {
    let (mut name, mut role, mut email) = ("", "", "");
    // Mail programs write `NAME <ADDRESS>`, and people `NAME ADDRESS` or `NAME (ADDRESS)`.
    let parts = cells
        .iter()
        .flat_map(|cell| cell.split(['<', '>']))
        .flat_map(around_address);
    for part in parts.map(str::trim).filter(|part| !part.is_empty()) {
        let field = if part.contains('@') {
            &mut email
        } else if ROLES.contains(&part.to_lowercase().as_str()) {
            &mut role
        } else {
            &mut name
        };
        if !field.is_empty() {
            let problem = format!("has both `{field}` and `{part}`");
            let fix = "write one name, and perhaps an email address and one of the roles rep, reader, submitter and \
                       operator; other columns need a header, such as `first name, last name, region`";
            return Some(Err(FileError::at(file, line, "", problem, fix)));
        }
        *field = part;
    }
    ([name, role, email] != [""; 3]).then(|| Ok(invitee(line, name, role, email)))
}

/// What stands before a text's first email address, that address, and the rest.
fn around_address(text: &str) -> [&str; 3] {
    let address = text.split_whitespace().find(|word| word.contains('@'));
    match address.and_then(|address| Some((address, text.split_once(address)?))) {
        Some((address, (before, after))) => [before, address.trim_matches(['(', ')']), after],
        None => [text, "", ""],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(bytes: &[u8]) -> Vec<String> {
        let file = File {
            name: "list".to_owned(),
            bytes: bytes.to_vec(),
        };
        let known = [
            ("boss", "operator", false),
            ("gone", "rep", true),
            ("old", "rep", false),
        ];
        let known = known.map(|(name, role, revoked)| Known {
            name: name.to_owned(),
            role: role.to_owned(),
            revoked,
        });
        let rows = read(&file, "rep", &known).unwrap_or_else(|error| vec![Err(error)]);
        let shown = rows.into_iter().map(|row| match row {
            Ok(one) => format!("{}/{}/{}/{}", one.name, one.role, one.email, one.is_new),
            Err(error) => format!("{}: {}", error.line, error.problem),
        });
        shown.collect()
    }

    #[test]
    fn one_list_in_many_forms() {
        let wanted = ["Süd 1/rep/s@example.com/true", "Nord 2/reader//true"];
        for text in [
            "Süd 1, rep, s@example.com\n\nNord 2;Reader",
            "Su\u{308}d\u{a0}1 <s@example.com>\r\nNord 2\t\treader\r\n\t\t\r\n",
            "\u{feff}sep=;\nOur team\n\nArea;E-Mail;Name;Role;\nA;s@example.com;\"Süd 1\";;\nB;;Nord 2;reader;\n",
            "Name\tVorname\tRolle\tMail\n1\tSüd\trep\ts@example.com\nName\tVorname\tRolle\tMail\n2\tNord\treader\t\n",
            "Name,Surname,Work email,Role\nSüd,1,s@example.com,\nNord,2,,reader\n",
            "Nom;Prénom;Courriel;Rôle\n1;Süd;s@example.com;\n2;Nord;;reader\n",
            "store,name,rep,mail,role\n7,Quay,Süd 1,s@example.com,\n8,Ring,Nord 2,,reader\n",
            "Name,Given Name,Mail,Role\nSüd 1,Süd,s@example.com,\n2,Nord,,reader\n",
            "Name,Surname,Mail,Role\nSüd 1,1,s@example.com,\nNord,2,,reader\n",
            "name,role,mail;;\nSüd 1,,s@example.com;;\nNord 2,reader,;;\n",
            "Süd 1 (s@example.com)\nNord 2,reader",
            "s@example.com Süd 1\nNord 2,reader",
            "Rep,Role,Email\nSüd 1,rep,s@example.com\nNord 2,reader\n",
        ] {
            assert_eq!(list(text.as_bytes()), wanted, "{text:?}");
        }
        assert_eq!(list(b"S\xfcd 1;s@example.com\nNord 2;reader"), wanted);
    }

    #[test]
    fn a_directorys_export_leaves_out_disabled_accounts() {
        for text in [
            "userPrincipalName,displayName,surname,mail,givenName,userType,accountEnabled\ns@example.com,Süd 1,,,,Member,True\nn@example.com,Nord 2,2,n@example.com,Nord,Member,False",
            "First Name [Required],Last Name [Required],Email Address [Required],Status [READ ONLY],New Status [UPLOAD ONLY]\nSüd,1,s@example.com,Active,\nNord,2,n@example.com,Suspended,",
            "Name [displayName] Required,Mail,Block sign in (Yes/No) [accountEnabled] Required\nSüd 1,s@example.com,No\nNord 2,n@example.com,Yes",
            "Anzeigename;Anmeldeinformationen blockieren;Benutzerprinzipalname\nSüd 1;Falsch;s@example.com\nNord 2;Wahr;n@example.com",
            "User Principal Name,Display Name,Is Deleted\ns@example.com,Süd 1,False\nn@example.com,Nord 2,True",
        ] {
            assert_eq!(
                list(text.as_bytes()),
                ["Süd 1/rep/s@example.com/true", "3: this account is disabled"]
            );
        }
    }

    #[test]
    fn a_link_is_mailed_to_her_own_address() {
        for text in [
            "Display name,Proxy addresses,User principal name\na,SMTP:a_1@example.com+smtp:b@example.com,a_1@example.com",
            "displayName,mail,userPrincipalName\na,,a_1_example.com#EXT#@tenant.example",
            "Name,Manager Email,Work email\na,b@example.com,a_1@example.com",
            "Store No,Store email,Rep,Work email\n1,b@example.com,a,a_1@example.com",
        ] {
            assert_eq!(list(text.as_bytes()), ["a/rep/a_1@example.com/true"], "{text:?}");
        }
        assert_eq!(
            list(b"Name,Work email,Manager\na,,b@example.com"),
            ["a/rep//true"]
        );
    }

    #[test]
    fn a_list_of_stores_gives_each_rep_once_and_no_store() {
        for rep in ["Rep", "Sales Representative", "Rep name"] {
            assert_eq!(
                list(format!("Store No,Name,{rep}\n1,Quay,a\n2,Ring,\n3,Mall,A\n4,Park,b").as_bytes()),
                ["a/rep//true", "b/rep//true"]
            );
        }
        assert_eq!(list(b"Store,Rep\nQuay,a"), ["a/rep//true"]);
        assert_eq!(
            list(b"Store No,Name\n1,Quay"),
            ["1: is a list of stores without their reps"]
        );
    }

    #[test]
    fn a_bad_row_says_why_and_the_others_go_on() {
        assert_eq!(
            list(b"a,rep\nA\nboss\ngone\nOld\nold\nb,user\n=1+1\n,rep\nc@example.com"),
            [
                "a/rep//true",
                "2: `A` is in line 1 too",
                "3: `boss` has the role operator, not rep",
                "4: `gone` was revoked",
                "5: `old` exists already",
                "old/rep//false",
                "7: has both `b` and `user`",
                "8: `=1+1` looks like a formula or a comment",
                "9: has no name",
                "c@example.com/rep/c@example.com/true",
            ]
        );
        assert_eq!(
            list(b"name,role\na,admin"),
            ["2: a list cannot give the role `admin`"]
        );
        assert_eq!(
            list(b"name\na\x1bb"),
            ["2: has an invisible character in its name"]
        );
        assert_eq!(list(b"First name\nNULL\na"), ["2: has no name", "a/rep//true"]);
        assert_eq!(list(b"role\nrep"), ["2: has no name"]);
        assert_eq!(list(b"name\n\n"), ["0: names nobody"]);
        assert_eq!(list(&b"a\n".repeat(ROWS_MAX + 1)), ["0: has more than 1000 rows"]);
    }
}
