//! The active requests of a group, by id.
//!
//! Use `get` for an id that was stored or comes with an input, since its request may have ended meanwhile.
//! The steps of a request index the table.

use std::ops::{Index, IndexMut};

use phantom_base::NumberIndex;
use phantom_mvcc::RequestId;

use super::active::Active;

const IS_ACTIVE: &str = "the request is active";

/// The active requests of a group. They are iterated in no particular order.
#[derive(Default)]
pub struct Requests(NumberIndex<Box<Active>>);

impl Requests {
    pub fn insert(&mut self, request: RequestId, active: Active) {
        self.0.insert(request, Box::new(active));
    }

    pub fn remove(&mut self, request: RequestId) -> Box<Active> {
        self.0.remove(&request).expect(IS_ACTIVE)
    }

    pub fn get(&self, request: RequestId) -> Option<&Active> {
        self.0.get(&request).map(Box::as_ref)
    }

    pub fn contains(&self, request: RequestId) -> bool {
        self.0.contains_key(&request)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&RequestId, &Active)> {
        self.0.iter().map(|(request, active)| (request, &**active))
    }

    pub fn values(&self) -> impl Iterator<Item = &Active> {
        self.0.values().map(Box::as_ref)
    }
}

impl Index<RequestId> for Requests {
    type Output = Active;

    #[track_caller]
    fn index(&self, request: RequestId) -> &Active {
        self.get(request).expect(IS_ACTIVE)
    }
}

impl IndexMut<RequestId> for Requests {
    #[track_caller]
    fn index_mut(&mut self, request: RequestId) -> &mut Active {
        self.0.get_mut(&request).expect(IS_ACTIVE)
    }
}
