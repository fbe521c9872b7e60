//! Finds single rows in many snapshots. They share most pages, so each is decoded once.

use super::{Item, Record, catalog::Known, pages::Pages};
use crate::{
    Entry,
    format::page::{self, PageId},
};
use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    rc::Rc,
};

/// Readers go through the paths in their order, so few pages are needed twice.
const DECODED_MAX: usize = 256;

/// The pages of an index, with the rows of those that were read lately.
pub struct Decoder<'a> {
    pages: &'a Pages,
    decoded: RefCell<HashMap<PageId, Rc<[Item]>>>,
}

impl<'a> Decoder<'a> {
    pub fn new(pages: &'a Pages) -> Self {
        Self {
            pages,
            decoded: RefCell::default(),
        }
    }

    fn page(&self, id: PageId) -> Option<&'a Entry> {
        self.pages.known(id).map(|page| &**page)
    }

    pub fn items(&self, id: PageId) -> Rc<[Item]> {
        let mut decoded = self.decoded.borrow_mut();
        if decoded.len() >= DECODED_MAX {
            decoded.clear();
        }
        let decode = || self.page(id).map(page::items).unwrap_or_default().into();
        Rc::clone(decoded.entry(id).or_insert_with(decode))
    }

    /// The last path of a page. One that is lost comes before all paths.
    pub fn end(&self, id: PageId) -> &'a str {
        self.page(id).map_or("", page::end)
    }
}

/// One snapshot.
pub struct Layer<'a> {
    pub id: &'a str,
    pub record: &'a Record,
    pub is_pruned: bool,
    ids: &'a [PageId],
    /// The position of the page that was found last.
    hint: Cell<usize>,
}

impl<'a> Layer<'a> {
    pub fn new(known: Known<'a>) -> Self {
        let ids = known.entry.inline.as_ref();
        Self {
            id: known.id,
            record: known.record,
            is_pruned: known.pruned.is_some(),
            ids: ids.map_or(&[], |ids| ids.0.as_chunks().0),
            hint: Cell::new(0),
        }
    }

    pub fn pages(&self) -> &[PageId] {
        self.ids
    }

    /// The first page with paths from `start` on.
    pub fn page_from(&self, decoder: &Decoder<'_>, start: &str) -> Option<PageId> {
        let is_before = |&id: &PageId| decoder.end(id) < start;
        let (earlier, later) = self.ids.split_at(self.hint.get());
        if !earlier.last().is_none_or(is_before) || later.first().is_some_and(is_before) {
            self.hint.set(self.ids.partition_point(is_before));
        }
        self.ids.get(self.hint.get()).copied()
    }

    pub fn item(&self, decoder: &Decoder<'_>, path: &str) -> Option<Item> {
        if !path.starts_with(&self.record.source.path) {
            return None;
        }
        let items = decoder.items(self.page_from(decoder, path)?);
        let at = items.binary_search_by_key(&path, |item| &item.row.path);
        at.ok().map(|at| items[at].clone())
    }

    /// Its rows from `start` on.
    pub fn items_from(&self, decoder: &Decoder<'_>, start: &str) -> impl Iterator<Item = Item> {
        let first = self.ids.partition_point(|&id| decoder.end(id) < start);
        let pages = self.ids[first..].iter();
        let items = pages.flat_map(|&id| decoder.items(id).to_vec());
        items.skip_while(move |item| *item.row.path < *start)
    }

    /// Whether it has anything in a folder.
    pub fn has_inside(&self, decoder: &Decoder<'_>, folder: &str) -> bool {
        let start = format!("{folder}\0");
        let Some(page) = self.page_from(decoder, &start) else {
            return false;
        };
        let items = decoder.items(page);
        let first = items.iter().find(|item| item.row.path >= start);
        folder.ends_with('/') && first.is_some_and(|item| item.row.path.starts_with(folder))
    }
}
