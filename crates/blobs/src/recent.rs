//! A bounded map that forgets its oldest keys.

use std::collections::{BTreeMap, VecDeque};

/// The values that were noted for the latest keys.
#[derive(Debug)]
pub struct Recent<K, V> {
    values: BTreeMap<K, V>,
    order: VecDeque<K>,
    keys_max: usize,
}

impl<K: Copy + Ord, V> Recent<K, V> {
    pub fn new(keys_max: usize) -> Self {
        Self {
            values: BTreeMap::new(),
            order: VecDeque::new(),
            keys_max,
        }
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.values.get(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.values.get_mut(key)
    }

    /// A known key keeps its age.
    pub fn insert(&mut self, key: K, value: V) {
        if self.values.insert(key, value).is_none() {
            self.order.push_back(key);
        }
        if self.order.len() > self.keys_max
            && let Some(oldest) = self.order.pop_front()
        {
            self.values.remove(&oldest);
        }
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&V) -> bool) {
        self.values.retain(|_, value| keep(value));
        if self.values.len() < self.order.len() {
            self.order.retain(|key| self.values.contains_key(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_keys_are_forgotten_first() {
        let mut recent = Recent::new(2);
        for key in [3, 1, 3, 2] {
            recent.insert(key, key);
        }
        assert_eq!(recent.values, BTreeMap::from([(1, 1), (2, 2)]));
        recent.retain(|&value| value != 1);
        assert_eq!(recent.order, [2]);
    }
}
