//! A map of statements or portals by name, optimised for the unnamed one.
//!
//! Nearly all look-ups are for the empty name, so it has its own field and is never compared. An
//! empty `String` has a dangling pointer, on which a `memcmp` with masked loads (glibc's for
//! AVX-512) takes a hundred nanoseconds.

use phantom_base::Map;

/// A map from names, in their order.
#[derive(Debug)]
pub(in crate::pg) struct ByName<T> {
    unnamed: Option<T>,
    named: Map<String, T>,
}

impl<T> ByName<T> {
    pub fn new() -> Self {
        Self { unnamed: None, named: Map::new() }
    }

    pub fn len(&self) -> usize {
        usize::from(self.unnamed.is_some()) + self.named.len()
    }

    pub fn contains_key(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub fn get(&self, name: &str) -> Option<&T> {
        if name.is_empty() { self.unnamed.as_ref() } else { self.named.get(name) }
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut T> {
        if name.is_empty() { self.unnamed.as_mut() } else { self.named.get_mut(name) }
    }

    pub fn insert(&mut self, name: String, value: T) -> Option<T> {
        if name.is_empty() { self.unnamed.replace(value) } else { self.named.insert(name, value) }
    }

    pub fn remove(&mut self, name: &str) -> Option<T> {
        if name.is_empty() { self.unnamed.take() } else { self.named.remove(name) }
    }

    pub fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        self.unnamed.take_if(|value| !is_kept(value));
        self.named.retain(|_, value| is_kept(value));
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        let named = self.named.iter().map(|(name, value)| (name.as_str(), value));
        self.unnamed.iter().map(|value| ("", value)).chain(named)
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.unnamed.iter().chain(self.named.values())
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.unnamed.iter_mut().chain(self.named.values_mut())
    }
}
