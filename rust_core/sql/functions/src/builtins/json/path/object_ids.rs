//! The `id` that `.keyvalue()` gives an object.
//!
//! Every object lies in a *base*: the document, the variables, or a pair that `.keyvalue()` has
//! generated. As in PostgreSQL, the id is the number of the base times 10^10, plus the offset that
//! the object would have in PostgreSQL's encoding of the base.

use std::rc::Rc;

use phantom_base::{Error, Map, Result};
use phantom_memory::Meter;
use phantom_types::Numeric;
use phantom_types::json::{Json, View};

const BASE_FACTOR: i64 = 10_000_000_000;
/// The size of a header and of an entry in PostgreSQL's encoding, and the alignment there.
const WORD_BYTES: usize = 4;

/// The offsets in PostgreSQL's encoding of the objects of a base, by their addresses.
type Offsets = Map<usize, usize>;

struct Base<B> {
    number: i64,
    bytes: B,
    /// Empty until the first use.
    offsets: Offsets,
}

impl<B: AsRef<[u8]>> Base<B> {
    fn new(number: i64, bytes: B) -> Self {
        Self { number, bytes, offsets: Offsets::new() }
    }

    /// `None` if the object lies in another base.
    fn id_of(&mut self, object: Json<'_>, meter: &Meter) -> Option<Result<i64>> {
        let bytes = self.bytes.as_ref();
        let address = object.bytes().as_ptr();
        if !bytes.as_ptr_range().contains(&address) {
            return None;
        }
        let first_id = self.number * BASE_FACTOR;
        if address == bytes.as_ptr() {
            return Some(Ok(first_id));
        }
        if self.offsets.is_empty()
            && let Err(error) = lay_out(Json::new(bytes), 0, &mut self.offsets, meter)
        {
            return Some(Err(error));
        }
        Some(Ok(first_id + *self.offsets.get(&address.addr())? as i64))
    }
}

/// The bases of one evaluation.
pub(super) struct ObjectIds<'a> {
    document: Base<&'a [u8]>,
    variables: Option<Base<&'a [u8]>>,
    /// The generated pairs that the evaluation is inside of.
    pairs: Vec<Base<Rc<[u8]>>>,
    last_number: i64,
}

impl<'a> ObjectIds<'a> {
    pub fn new(document: Json<'a>, variables: Option<Json<'a>>) -> Self {
        Self {
            document: Base::new(0, document.bytes()),
            variables: variables.map(|object| Base::new(1, object.bytes())),
            pairs: Vec::new(),
            last_number: variables.is_some().into(),
        }
    }

    pub fn enter_pair(&mut self, pair: Rc<[u8]>) {
        self.last_number += 1;
        self.pairs.push(Base::new(self.last_number, pair));
    }

    pub fn leave_pair(&mut self) {
        self.pairs.pop();
    }

    pub fn id_of(&mut self, object: Json<'_>, meter: &Meter) -> Result<i64> {
        self.document
            .id_of(object, meter)
            .or_else(|| self.variables.as_mut()?.id_of(object, meter))
            .or_else(|| self.pairs.iter_mut().find_map(|pair| pair.id_of(object, meter)))
            .unwrap_or_else(|| Err(Error::internal("object of .keyvalue() lies in no base")))
    }
}

/// Records the offsets of the objects in a value that is encoded at `start`, and returns its end.
fn lay_out(value: Json<'_>, start: usize, offsets: &mut Offsets, meter: &Meter) -> Result<usize> {
    const VALUE_STEPS: usize = 50;
    meter.spend(VALUE_STEPS)?;
    let aligned = start.next_multiple_of(WORD_BYTES);
    match value.view() {
        View::Null | View::Bool(_) => Ok(start),
        View::String(text) => Ok(start + text.len()),
        View::Number(number) => Ok(aligned + numeric_size_bytes(&number)),
        View::Array(items) => {
            let first = aligned + WORD_BYTES * (1 + items.len());
            items.iter().try_fold(first, |at, item| lay_out(item, at, offsets, meter))
        }
        View::Object(members) => {
            offsets.insert(value.bytes().as_ptr().addr(), aligned);
            meter.afford(offsets.len() * size_of::<(usize, usize)>())?;
            let names_bytes: usize = members.iter().map(|(name, _)| name.len()).sum();
            let first = aligned + WORD_BYTES * (1 + 2 * members.len()) + names_bytes;
            members.iter().try_fold(first, |at, (_, item)| lay_out(item, at, offsets, meter))
        }
    }
}

/// The size of a number in PostgreSQL's storage: that of its binary wire format, or two bytes less if weight
/// and scale are small.
fn numeric_size_bytes(number: &Numeric) -> usize {
    let mut sent = Vec::new();
    number.write_binary(&mut sent);
    let weight = i16::from_be_bytes([sent[2], sent[3]]);
    let scale = u16::from_be_bytes([sent[6], sent[7]]);
    if (-64..64).contains(&weight) && scale < 64 { sent.len() - 2 } else { sent.len() }
}
