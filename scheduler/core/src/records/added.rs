//! Fields that were added to a stored type after its first release. Start with [`Added`].
//!
//! Postcard writes fields by position, so a reader cannot tell whether a record in the middle of an entry or a list has
//! one field more. But it can tell whether bytes follow the outermost record. So an added field takes no room at its
//! position. Its value goes into one tagged list behind the outermost record, however deep the field lies.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::version::FIRST;

/// Marks a field that cluster version `VERSION` adds to a stored type. `TAG` tells the field from the others of that
/// version. Neither number ever changes.
///
/// ```
/// use rebound_core::records::Added;
/// use rebound_core::records::table::{decode, encode};
///
/// #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// struct Store {
///     name: String,
///     #[serde(with = "Added::<8, 1>")]
///     aisles: u32,
/// }
///
/// let old_bytes = encode(&"North");
/// let store: Store = decode(&old_bytes).unwrap();
/// assert_eq!(store.aisles, 0);
/// assert_eq!(encode(&store), old_bytes);
/// ```
///
/// The field's default value is not written. So old bytes read as the default, and a record whose added fields all have
/// their defaults has the bytes that older builds read. Keep the default until the cluster runs at `VERSION`.
pub struct Added<const VERSION: u16, const TAG: u16>;

impl<const VERSION: u16, const TAG: u16> Added<VERSION, TAG> {
    /// Puts the field's value into the list of the record that is being encoded. Formats with names, such as JSON, get
    /// an ordinary field.
    pub fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + Default + PartialEq,
        S: Serializer,
    {
        if serializer.is_human_readable() {
            return value.serialize(serializer);
        }
        let key = next_key(VERSION, TAG);
        if *value != T::default() {
            let key =
                key.ok_or_else(|| S::Error::custom("only `records::table::encode` writes added fields"))?;
            let bytes = postcard::to_vec(value).map_err(S::Error::custom)?;
            CURRENT.with_borrow_mut(|current| current.list.insert(key, bytes));
        }
        serializer.serialize_unit()
    }

    /// Takes the field's value from the list of the record that is being decoded; the default if the list has none.
    pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: DeserializeOwned + Default,
        D: Deserializer<'de>,
    {
        if deserializer.is_human_readable() {
            return T::deserialize(deserializer);
        }
        <()>::deserialize(deserializer)?;
        let take = |key| CURRENT.with_borrow_mut(|current| current.list.remove(&key));
        match next_key(VERSION, TAG).and_then(take) {
            Some(bytes) => whole(&bytes).ok_or_else(|| D::Error::custom("unreadable added field")),
            None => Ok(T::default()),
        }
    }
}

/// Identifies one value in the list. The order of the fields is part of the format.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key {
    version: u16,
    tag: u16,
    /// How many fields with this version and tag come before this one in the outermost record.
    occurrence: u32,
}

/// The encoded values of a record's added fields. It is sorted, so equal records have equal bytes.
type List = BTreeMap<Key, Vec<u8>>;

/// The record that this thread encodes or decodes.
struct Current {
    /// False between records.
    is_open: bool,
    /// For each version and tag met so far, the key of its next occurrence.
    next: Vec<Key>,
    list: List,
}

thread_local! {
    /// Serde gives a field no way to reach the outermost encoder, so the two meet here. Nothing in it outlives one call
    /// of [`with_list`].
    static CURRENT: RefCell<Current> = const {
        RefCell::new(Current { is_open: false, next: Vec::new(), list: List::new() })
    };
}

/// Counts one occurrence of a field and returns its key; `None` outside [`with_list`].
fn next_key(version: u16, tag: u16) -> Option<Key> {
    CURRENT.with_borrow_mut(|Current { is_open, next, .. }| {
        if !*is_open {
            return None;
        }
        let known = next
            .iter()
            .position(|key| (key.version, key.tag) == (version, tag));
        let at = known.unwrap_or_else(|| {
            next.push(Key {
                version,
                tag,
                occurrence: 0,
            });
            next.len() - 1
        });
        let key = next[at];
        next[at].occurrence += 1;
        Some(key)
    })
}

/// Runs `work`, whose added fields write to `list` or take from it. Returns what is in the list afterwards.
fn with_list<T>(list: List, work: impl FnOnce() -> T) -> (T, List) {
    /// Closes the record, also if `work` panics.
    struct Close;
    impl Drop for Close {
        fn drop(&mut self) {
            CURRENT.with_borrow_mut(|current| current.is_open = false);
        }
    }
    CURRENT.with_borrow_mut(|current| {
        assert!(
            !current.is_open,
            "a `Serialize` or `Deserialize` must not encode a record of its own"
        );
        current.next.clear();
        (current.is_open, current.list) = (true, list);
    });
    let _close = Close;
    let result = work();
    (
        result,
        CURRENT.with_borrow_mut(|current| std::mem::take(&mut current.list)),
    )
}

/// Decodes a value that fills all of `bytes`.
fn whole<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}

/// The oldest cluster version that knows all fields in the list.
fn newest_version(list: &List) -> u16 {
    list.last_key_value().map_or(FIRST, |(key, _)| key.version)
}

/// Appends `value` to `out`: its fields by position, then the list of its added fields unless that is empty. Also
/// returns the oldest cluster version that can read the list.
pub(crate) fn write<V: Serialize>(value: &V, mut out: Vec<u8>) -> (Vec<u8>, u16) {
    let (written, list) = with_list(List::new(), || postcard::to_extend(value, &mut out));
    written.expect("a vector takes any record");
    (append(&list, out), newest_version(&list))
}

/// Reads what [`write`] wrote. A field that this build does not know is an error: a replica that skipped it would have
/// another state than the others.
pub(crate) fn read<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, &'static str> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(|_| "unreadable record")?;
    if rest.is_empty() {
        return Ok(value);
    }
    // The first pass found where the list begins. The second one hands its values to the fields.
    let list = whole::<List>(rest).filter(|list| !list.is_empty());
    let list = list.ok_or("bytes behind the record")?;
    match with_list(list, || postcard::from_bytes(bytes)) {
        (Err(_), _) => Err("unreadable added field"),
        (Ok(value), left) if left.is_empty() => Ok(value),
        (Ok(_), _) => Err("a field that this build does not know"),
    }
}

/// The oldest cluster version that knows all added fields which are set in `value`.
pub(crate) fn since<V: Serialize>(value: &V) -> u16 {
    newest_version(&list_of(value))
}

/// The bytes that [`write`] puts behind `value`; empty if no added field is set.
pub(crate) fn trailer<V: Serialize>(value: &V) -> Vec<u8> {
    append(&list_of(value), Vec::new())
}

fn list_of<V: Serialize>(value: &V) -> List {
    // Counting the bytes visits every field and copies nothing.
    with_list(List::new(), || postcard::serialized_size(value)).1
}

fn append(list: &List, mut out: Vec<u8>) -> Vec<u8> {
    if !list.is_empty() {
        postcard::to_extend(list, &mut out).expect("a vector takes any list");
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::table::{RECORD_FORMAT, decode, encode};

    /// The types as three builds declare them: each has the fields of the one before it, and more.
    macro_rules! build {
        ($name:ident, [$($in_item:tt)*], [$($in_variant:tt)*]) => {
            mod $name {
                use super::*;

                #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
                pub struct Item {
                    pub id: u32,
                    $($in_item)*
                    pub name: String,
                }

                #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
                pub enum Command {
                    Count,
                    Put { items: Vec<Item>, $($in_variant)* last: u8 },
                }
            }
        };
    }
    build!(v7, [], []);
    build!(v8, [#[serde(with = "Added::<8, 1>")] pub rep: Option<String>,], []);
    build!(
        v9,
        [
            #[serde(with = "Added::<9, 1>")] pub score: u32,
            #[serde(with = "Added::<8, 1>")] pub rep: Option<String>,
        ],
        [#[serde(with = "Added::<9, 2>")] spare: Option<Item>,]
    );

    fn put_v7() -> v7::Command {
        let item = |id| v7::Item { id, name: "a".into() };
        v7::Command::Put {
            items: vec![item(1), item(2)],
            last: 9,
        }
    }

    fn put_v8(reps: [Option<&str>; 2]) -> v8::Command {
        let item = |(id, rep): (u32, Option<&str>)| v8::Item {
            id,
            rep: rep.map(str::to_owned),
            name: "a".into(),
        };
        v8::Command::Put {
            items: (1..).zip(reps).map(item).collect(),
            last: 9,
        }
    }

    #[test]
    fn old_bytes_read_as_defaults_and_defaults_write_the_old_bytes() {
        let (old, new) = (encode(&put_v7()), put_v8([None, None]));
        assert_eq!(decode(&old), Ok(new.clone()));
        assert_eq!((encode(&new), since(&new)), (old, FIRST));
    }

    #[test]
    fn the_list_follows_the_outermost_record_and_its_bytes_never_change() {
        let command = put_v8([None, Some("x")]);
        let record = [RECORD_FORMAT, 1, 2, 1, 1, b'a', 2, 1, b'a', 9];
        // One value: version 8, tag 1, the second occurrence, three bytes.
        let list = [1, 8, 1, 1, 3, 1, 1, b'x'];
        let bytes = [&record[..], &list].concat();
        assert_eq!((encode(&command), since(&command)), (bytes.clone(), 8));
        assert_eq!(
            (trailer(&command), trailer(&put_v8([None, None]))),
            (list.to_vec(), Vec::new())
        );
        assert_eq!(decode(&bytes), Ok(command));
    }

    #[test]
    fn a_later_build_reads_the_fields_of_an_earlier_one() {
        let bytes = encode(&put_v8([None, Some("x")]));
        let Ok(v9::Command::Put {
            items,
            spare: None,
            last: 9,
        }) = decode(&bytes)
        else {
            panic!("it is readable");
        };
        let added: Vec<_> = items
            .iter()
            .map(|item| (item.score, item.rep.as_deref()))
            .collect();
        assert_eq!(added, [(0, None), (0, Some("x"))]);
    }

    #[test]
    fn an_unknown_field_is_an_error() {
        let unknown = Err("a field that this build does not know");
        assert_eq!(
            decode::<v7::Command>(&encode(&put_v8([Some("x"), None]))).map(drop),
            unknown
        );
        let item = v9::Item {
            score: 1,
            ..v9::Item::default()
        };
        assert_eq!(decode::<v8::Item>(&encode(&item)).map(drop), unknown);
    }

    #[test]
    fn a_damaged_list_is_an_error() {
        let with = |list: &[u8]| decode::<v8::Command>(&[&encode(&put_v7())[..], list].concat()).unwrap_err();
        assert_eq!(with(&[0]), "bytes behind the record");
        assert_eq!(with(&[1, 8, 1, 1, 3, 1, 1]), "bytes behind the record");
        assert_eq!(with(&[1, 8, 1, 1, 2, 0, 0]), "unreadable added field");
        assert_eq!(
            with(&[1, 8, 1, 2, 3, 1, 1, b'x']),
            "a field that this build does not know"
        );
    }

    #[test]
    fn plain_postcard_refuses_to_drop_a_value() {
        assert!(postcard::to_vec(&put_v8([Some("x"), None])).is_err());
        assert_eq!(
            postcard::to_vec(&put_v8([None, None])),
            postcard::to_vec(&put_v7())
        );
    }

    proptest! {
        /// Added fields lie in a list, in a variant, and within another added field.
        #[test]
        fn every_value_comes_back_at_its_place(
            items in prop::collection::vec((0u32..3, prop::option::of("[ab]?")), 0..6),
            spare in prop::option::of((0u32..3, prop::option::of("[ab]?"))),
        ) {
            let item = |(score, rep)| v9::Item { score, rep, ..v9::Item::default() };
            let put = v9::Command::Put { items: items.into_iter().map(item).collect(), spare: spare.map(item), last: 1 };
            let entry = (put.clone(), v9::Command::Count, put, "behind".to_owned());
            prop_assert_eq!(decode(&encode(&entry)), Ok(entry));
        }
    }
}
