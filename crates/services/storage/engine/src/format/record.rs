//! The record of a snapshot. It is stored in two parts, and read as one.

use super::{commit::Entry, keep::Keep, page::PageId};
use pocketmesh_types::{Bytes, Hash, PeerId, UnixTime};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The header that has the [`Extension`].
const EXTENSION: &str = ":extension";
const ID_BYTES: usize = 6;

/// What a run has read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Source {
    pub device: PeerId,
    /// The absolute path on that device.
    pub place: String,
    /// How the paths of its files begin.
    pub path: String,
}

impl Source {
    /// The id of a series that begins with a run of this source.
    pub(crate) fn series(&self) -> String {
        hex::encode(&Hash::of(&cbor::encode(self)).0[..ID_BYTES])
    }
}

/// Files and links, compared with the snapshot before. Content that has only moved is not counted
/// as vanished or replaced.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Changes {
    pub added: u64,
    pub replaced: u64,
    /// The bytes of replaced files that their new versions do not share, less valid databases.
    pub replaced_bytes: u64,
    pub vanished: u64,
    pub vanished_bytes: u64,
}

/// The unchangeable facts of a snapshot.
#[derive(Debug, Clone)]
pub struct Record {
    pub source: Source,
    /// The id of its series. Retention treats each series by itself.
    pub series: String,
    /// Counts the runs of its series.
    pub number: u64,
    pub time: UnixTime,
    /// The seconds by which the device's zone was ahead of UTC.
    pub utc_offset: i32,
    pub keep: Keep,
    /// Earlier choices, each with the time until which it applies too.
    pub former: Vec<(Keep, UnixTime)>,
    pub files: u64,
    pub bytes: u64,
    /// The paths that the run could not read.
    pub unread: u64,
    /// Since the snapshot before.
    pub changes: Changes,
    /// Whether these may be the start of damage that a later run finds.
    pub(crate) is_suspicious: bool,
    /// Orders snapshots, whatever a clock does: it is later than any earlier snapshot, and than the
    /// `at` of each earlier change in its folder.
    pub order: UnixTime,
    /// Whether `order` is stored. If not, `time` stands in for it.
    pub(crate) has_order: bool,
    /// `None` if the run has stored its files too, so that the [view](crate::View) does without
    /// the snapshot. The time has no meaning.
    pub(crate) view_from: Option<UnixTime>,
}

/// The part that every record has, in the `etag` of its entry.
#[derive(Serialize, Deserialize)]
struct Body {
    source: Source,
    number: u64,
    time: UnixTime,
    utc_offset: i32,
    keep: Keep,
    former: Vec<(Keep, UnixTime)>,
    files: u64,
    bytes: u64,
    unread: u64,
    changes: Changes,
}

/// The part that a stored record may lack.
#[derive(Default, Serialize, Deserialize)]
struct Extension {
    series: Option<String>,
    is_suspicious: bool,
    order: Option<UnixTime>,
    view_from: Option<UnixTime>,
}

fn from_hex<T: Serialize + DeserializeOwned>(text: &str) -> Option<T> {
    cbor::decode(&hex::decode(text).ok()?, usize::MAX).ok()
}

impl Record {
    pub(crate) fn decode(entry: &Entry) -> Option<Self> {
        let body: Body = from_hex(&entry.etag)?;
        let extension = match entry.headers.get(EXTENSION) {
            Some(text) => from_hex(text)?,
            None => Extension::default(),
        };
        Some(Self {
            series: extension.series.unwrap_or_else(|| body.source.series()),
            source: body.source,
            number: body.number,
            time: body.time,
            utc_offset: body.utc_offset,
            keep: body.keep,
            former: body.former,
            files: body.files,
            bytes: body.bytes,
            unread: body.unread,
            changes: body.changes,
            is_suspicious: extension.is_suspicious,
            order: extension.order.unwrap_or(body.time),
            has_order: extension.order.is_some(),
            view_from: extension.view_from,
        })
    }

    /// The id of a snapshot with these pages, and its entry.
    pub(crate) fn encode(&self, pages: &[PageId]) -> (String, Entry) {
        let body = cbor::encode(&Body {
            source: self.source.clone(),
            number: self.number,
            time: self.time,
            utc_offset: self.utc_offset,
            keep: self.keep,
            former: self.former.clone(),
            files: self.files,
            bytes: self.bytes,
            unread: self.unread,
            changes: self.changes,
        });
        let extension = cbor::encode(&Extension {
            series: Some(self.series.clone()),
            is_suspicious: self.is_suspicious,
            order: self.has_order.then_some(self.order),
            view_from: self.view_from,
        });
        let Hash(mut id) = Hash::of(&[&body, &extension, pages.as_flattened()].concat());
        // An id that begins with a letter passes neither for a number nor for an age such as `3d`.
        id[0] |= 0xc0;
        let entry = Entry {
            etag: hex::encode(body),
            headers: [(EXTENSION.into(), hex::encode(extension))].into(),
            inline: Some(Box::new(Bytes(pages.concat()))),
            ..Entry::default()
        };
        (hex::encode(&id[..ID_BYTES]), entry)
    }

    /// Sorts a series, the oldest first. Records without an order go by their numbers, because a
    /// clock may have been set back between them.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        (self.has_order.then_some(self.order), self.number, self.time)
    }

    pub(crate) fn is_in_view(&self) -> bool {
        self.view_from.is_some()
    }

    /// Whether a path is its top, or below it.
    pub(crate) fn covers(&self, path: &str) -> bool {
        let top = &self.source.path;
        let is_folder = top.is_empty() || top.ends_with('/');
        path == top || (is_folder && path.starts_with(top))
    }

    /// An empty folder may be a missing disk.
    pub(crate) fn is_complete(&self) -> bool {
        self.unread == 0 && self.files > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry_without_extension(number: u64, time: u64) -> Entry {
        let body = Body {
            source: Source {
                device: PeerId([1; 32]),
                place: "/home/ana".into(),
                path: "ana/".into(),
            },
            number,
            time: UnixTime(time),
            utc_offset: 0,
            keep: Keep::default(),
            former: Vec::new(),
            files: 1,
            bytes: 1,
            unread: 0,
            changes: Changes::default(),
        };
        Entry {
            etag: hex::encode(cbor::encode(&body)),
            ..Entry::default()
        }
    }

    #[test]
    fn records_without_an_extension_are_complete_and_keep_their_order() {
        let first = Record::decode(&entry_without_extension(0, 9)).unwrap();
        let second = Record::decode(&entry_without_extension(1, 5)).unwrap();
        assert_eq!(first.series, first.source.series());
        assert_eq!(first.order, first.time);
        assert!(!first.is_in_view());
        assert!(first.rank() < second.rank());
    }
}
