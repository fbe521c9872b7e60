//! Goes through all paths that a view may have, in their order.

use super::View;
use crate::locker::snapshots::staging;
use std::collections::BTreeSet;

pub struct Paths {
    /// The least path that may still come.
    start: String,
    /// The paths of the snapshots from `start` to `end`. Each has one page for that stretch.
    window: BTreeSet<String>,
    end: String,
}

impl Paths {
    /// Only a hidden start leads to hidden paths.
    pub fn starting_at(start: &str) -> Self {
        Self {
            start: if start.is_empty() { "\u{1}" } else { start }.into(),
            window: BTreeSet::new(),
            end: String::new(),
        }
    }

    pub fn skip_all_with(&mut self, prefix: &str) {
        let mut start = prefix.to_owned();
        while let Some(last) = start.pop() {
            if let Some(next) = (last..=char::MAX).nth(1) {
                start.push(next);
                self.start = start;
                return;
            }
        }
        // No text comes after all with this prefix, and no path is this long.
        self.start = char::MAX
            .to_string()
            .repeat(pocketmesh_types::limits::STORED_PATH_BYTES_MAX);
    }

    pub fn next(&mut self, view: &View<'_>) -> Option<String> {
        if self.start > self.end {
            self.fill(view);
        }
        let recorded = self.window.range(self.start.clone()..).next().cloned();
        let stored = view.index.first_path_from(&self.start).map(String::from);
        let staged = view
            .staged
            .iter()
            .filter_map(|top| self.first_staged(view, top));
        let path = recorded.into_iter().chain(stored).chain(staged).min()?;
        self.start = format!("{path}\0");
        Some(path)
    }

    fn first_staged(&self, view: &View<'_>, top: &str) -> Option<String> {
        let from = staging::path_in(top, top.max(&self.start))?;
        let (folder, rest) = staging::split(view.index.first_path_from(&from)?)?;
        (folder == top).then(|| [top, rest].concat())
    }

    fn fill(&mut self, view: &View<'_>) {
        let layers = view.layers.iter();
        let pages = layers.filter_map(|it| it.page_from(&view.decoder, &self.start));
        let pages = BTreeSet::from_iter(pages);
        let end = pages.iter().map(|&id| view.decoder.end(id)).min();
        self.end = end.unwrap_or_default().into();
        self.window.clear();
        for id in pages {
            let items = view.decoder.items(id);
            let paths = items.iter().map(|it| &it.row.path);
            let within = paths.filter(|it| (&self.start..=&self.end).contains(it));
            self.window.extend(within.cloned());
        }
    }
}
