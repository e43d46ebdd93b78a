//! A generational slab: an ID is a slot index plus a generation, so IDs are never reused.

/// A connection ID, which is never reused. Its slot is reused, but with a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId {
    slot: u32,
    generation: u32,
    thread: u8,
}

/// The bits of a slot in `ConnId::number`. A process has fewer descriptors.
const SLOT_BITS: u32 = 24;

impl ConnId {
    /// The session thread that has the connection, from 1; 0 is the reactor's thread.
    pub fn thread(self) -> u8 {
        self.thread
    }

    /// The same slot and generation on another thread.
    #[must_use]
    pub fn on_thread(self, thread: u8) -> Self {
        Self { thread, ..self }
    }

    /// The slot index, which is unique among the open connections of its thread.
    pub fn slot(self) -> usize {
        self.slot as usize
    }

    /// All parts packed into one number, for the control plane.
    pub fn number(self) -> u64 {
        u64::from(self.generation) << 32
            | u64::from(self.thread) << SLOT_BITS
            | u64::from(self.slot)
    }

    /// The connection with that number.
    pub fn of(number: u64) -> Self {
        let (slot, thread) = (number as u32 % (1 << SLOT_BITS), (number >> SLOT_BITS) as u8);
        Self { slot, generation: (number >> 32) as u32, thread }
    }
}

impl std::fmt::Display for ConnId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "c{}.{}", self.slot, self.generation)
    }
}

#[derive(Debug)]
struct Slot<T> {
    generation: u32,
    value: Option<T>,
}

/// A map keyed by `ConnId`. The owner of the sockets allocates IDs (`take`), and other maps store
/// their state under the same IDs (`put`).
#[derive(Debug)]
pub struct Slots<T> {
    places: Vec<Slot<T>>,
    free: Vec<u32>,
    len: usize,
    thread: u8,
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Self::of_thread(0)
    }
}

impl<T> Slots<T> {
    /// An empty map for the connections of a thread.
    pub fn of_thread(thread: u8) -> Self {
        Self { places: Vec::new(), free: Vec::new(), len: 0, thread }
    }

    /// The number of stored values.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether no value is stored.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The ID that `take` will allocate next.
    pub fn next(&self) -> ConnId {
        let slot = self.free.last().copied();
        let slot = slot.unwrap_or_else(|| {
            u32::try_from(self.places.len()).expect("the descriptor limit bounds the slots")
        });
        let generation = self.places.get(slot as usize).map_or(0, |place| place.generation + 1);
        ConnId { slot, generation, thread: self.thread }
    }

    /// Stores a value under a new ID.
    pub fn take(&mut self, value: T) -> ConnId {
        let id = self.next();
        if self.free.pop().is_none() {
            self.places.push(Slot { generation: 0, value: None });
        }
        self.put(id, value);
        id
    }

    /// Stores a value under an ID that another map allocated.
    pub fn put(&mut self, id: ConnId, value: T) {
        while self.places.len() <= id.slot() {
            self.places.push(Slot { generation: 0, value: None });
        }
        let place = self.places.get_mut(id.slot()).expect("the slot exists");
        assert!(place.value.is_none(), "{id} is in use");
        *place = Slot { generation: id.generation, value: Some(value) };
        self.len += 1;
    }

    /// The value of an open connection.
    pub fn get(&self, id: ConnId) -> Option<&T> {
        let place = self.places.get(id.slot())?;
        if place.generation == id.generation { place.value.as_ref() } else { None }
    }

    /// The mutable value of an open connection.
    pub fn get_mut(&mut self, id: ConnId) -> Option<&mut T> {
        let place = self.places.get_mut(id.slot())?;
        if place.generation == id.generation { place.value.as_mut() } else { None }
    }

    /// The connection that currently occupies a slot.
    pub fn at(&self, slot: usize) -> Option<ConnId> {
        let place = self.places.get(slot)?;
        place.value.as_ref()?;
        Some(ConnId {
            slot: u32::try_from(slot).ok()?,
            generation: place.generation,
            thread: self.thread,
        })
    }

    /// Removes a value stored with `put`. Unlike `free`, this does not offer the slot to `take`.
    pub fn remove(&mut self, id: ConnId) -> Option<T> {
        let place = self.places.get_mut(id.slot())?;
        if place.generation != id.generation {
            return None;
        }
        let value = place.value.take()?;
        self.len -= 1;
        Some(value)
    }

    /// Removes a value, and lets `take` reuse its slot.
    pub fn free(&mut self, id: ConnId) -> Option<T> {
        let value = self.remove(id)?;
        self.free.push(id.slot);
        Some(value)
    }

    /// All connection IDs, in slot order.
    pub fn ids(&self) -> Vec<ConnId> {
        (0..self.places.len()).filter_map(|slot| self.at(slot)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_never_reused() {
        let mut slots = Slots::default();
        let first = slots.take("a");
        assert_eq!((slots.get(first), slots.len()), (Some(&"a"), 1));
        assert_eq!(slots.free(first), Some("a"));
        let second = slots.take("b");
        assert_eq!(first.slot(), second.slot());
        assert_ne!(first, second);
        assert_eq!(slots.get(first), None);
        assert_eq!(slots.free(first), None);
        assert_eq!(slots.get(second), Some(&"b"));
        assert_eq!((ConnId::of(second.number()), slots.ids()), (second, vec![second]));
    }

    #[test]
    fn the_number_of_a_connection_names_its_thread() {
        let id = Slots::of_thread(200).take(());
        assert_eq!((ConnId::of(id.number()), id.thread()), (id, 200));
        assert_ne!(id.number(), Slots::default().take(()).number());
    }

    #[test]
    fn another_map_can_store_values_under_the_same_ids() {
        let (mut sockets, mut conns) = (Slots::default(), Slots::default());
        let ids: Vec<_> = (0..5).map(|n| sockets.take(n)).collect();
        conns.put(ids[3], "late");
        assert_eq!((conns.get(ids[3]), conns.get(ids[2]), conns.len()), (Some(&"late"), None, 1));
        assert_eq!(conns.remove(ids[3]), Some("late"));
        assert!(conns.is_empty() && conns.at(3).is_none());
    }
}
