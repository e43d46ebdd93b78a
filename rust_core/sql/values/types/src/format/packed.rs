//! The text, binary and key forms of packed types. A type's record names its `Forms`.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::DateContext;
use phantom_memory::Meter;
use phantom_text::characters::lower;
use phantom_text::query::{self, Query};
use phantom_text::vector::{self as lexemes, Vector};

use super::text::validate_utf8;
use crate::json::path::Path;
use crate::lexical::too_short;
use crate::packed::address::{self, Address};
use crate::packed::identifiers::{self, Snapshot};
use crate::packed::money::Money;
use crate::packed::{bits, hstore, ltree, query_of};
use crate::type_id::builtin_types;
use crate::vector::half;
use crate::vector::sparse::{self, Sparse};
use crate::{Datum, Locales, TypeId, vector};

/// Converts the packed bytes of a type's values. Both readers apply the type modifier.
pub(crate) struct Forms {
    /// Whether stored bytes are a value. The other functions may assume that.
    pub is_valid: fn(&[u8]) -> bool,
    pub read_text: fn(&str, &TextInput<'_>) -> Result<Datum>,
    pub write_text: fn(TypeId, &[u8], &mut String),
    pub read_binary: fn(TypeId, i32, &mut Reader<'_>) -> Result<Datum>,
    pub write_binary: fn(TypeId, &[u8], &mut Vec<u8>),
    /// `None` if the packed bytes compare like the values.
    pub sort_key: Option<SortKey>,
}

/// Computes the bytes by which a value is compared, hashed and indexed.
type SortKey = fn(&[u8]) -> Vec<u8>;

/// The context in which a text is read.
pub(crate) struct TextInput<'a> {
    pub ty: TypeId,
    pub typmod: i32,
    pub meter: &'a Meter,
    pub today: DateContext<'a>,
    pub locales: Locales,
}

macro_rules! derive_forms {
    ($($ty:ident = $oid:literal $(, $array:ident = $array_oid:literal)?:
       $name:literal, $sql_name:literal, $record:expr $(, forms $forms:path)?;)+) => {
        /// The forms of a packed type other than a range or a row.
        pub(crate) fn forms(ty: TypeId) -> &'static Forms {
            match ty {
                $($(TypeId::$ty => &$forms,)?)+
                _ => panic!("type {ty} has no packed forms"),
            }
        }
    };
}

builtin_types!(derive_forms);

fn take_rest<'a>(reader: &mut Reader<'a>) -> &'a [u8] {
    std::mem::replace(reader, Reader::new(&[])).rest()
}

/// Reads a value of a fixed length, which is packed as its binary form.
fn read_fixed(ty: TypeId, _: i32, reader: &mut Reader<'_>) -> Result<Datum> {
    Ok(Datum::packed(ty, reader.take(ty.length() as usize).map_err(|_| too_short())?))
}

/// The first byte of a binary form that is otherwise a text.
const TEXT_VERSION: u8 = 1;

fn versioned_text<'a>(ty: TypeId, reader: &mut Reader<'a>) -> Result<&'a str> {
    if reader.u8().map_err(|_| too_short())? != TEXT_VERSION {
        let message = format!("unsupported {ty} version number");
        return Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message));
    }
    validate_utf8(take_rest(reader))
}

fn read_path(text: &str) -> Result<Datum> {
    Ok(Datum::packed(TypeId::JSONPATH, Path::parse_input(text)?.to_string().into_bytes()))
}

const JSONPATH: Forms = Forms {
    is_valid: |bytes| str::from_utf8(bytes).is_ok(),
    read_text: |text, _| read_path(text),
    write_text: |_, bytes, out| out.push_str(&String::from_utf8_lossy(bytes)),
    read_binary: |ty, _, reader| read_path(versioned_text(ty, reader)?),
    write_binary: |_, bytes, out| out.extend([TEXT_VERSION].iter().chain(bytes)),
    sort_key: None,
};

const CITEXT: Forms = Forms {
    is_valid: |bytes| str::from_utf8(bytes).is_ok(),
    read_text: |text, input| Ok(Datum::packed(input.ty, text.as_bytes())),
    write_text: |_, bytes, out| out.push_str(&String::from_utf8_lossy(bytes)),
    read_binary: |ty, _, reader| {
        Ok(Datum::packed(ty, validate_utf8(take_rest(reader))?.as_bytes()))
    },
    write_binary: |_, bytes, out| out.extend_from_slice(bytes),
    sort_key: Some(|bytes| lower(&String::from_utf8_lossy(bytes)).into()),
};

const REFCURSOR: Forms = Forms { sort_key: None, ..CITEXT };

const HSTORE: Forms = Forms {
    is_valid: hstore::is_valid,
    read_text: |text, _| hstore::read_text(text),
    write_text: |_, bytes, out| hstore::write_text(bytes, out),
    read_binary: |_, _, reader| hstore::read_binary(reader, validate_utf8),
    write_binary: |_, bytes, out| hstore::write_binary(bytes, out),
    sort_key: None,
};

const HALFVEC: Forms = Forms {
    is_valid: half::is_valid,
    read_text: |text, input| half::read_text(text, input.typmod),
    write_text: |_, bytes, out| vector::forms::write_text(&half::unpack(bytes), out),
    read_binary: |_, typmod, reader| half::read_binary(reader, typmod),
    write_binary: |_, bytes, out| half::write_binary(bytes, out),
    sort_key: Some(half::sort_key),
};

const SPARSEVEC: Forms = Forms {
    is_valid: sparse::is_valid,
    read_text: |text, input| sparse::read_text(text, input.typmod),
    write_text: |_, bytes, out| Sparse::unpack(bytes).write_text(out),
    read_binary: |_, typmod, reader| sparse::read_binary(reader, typmod),
    write_binary: |_, bytes, out| Sparse::unpack(bytes).write_binary(out),
    sort_key: None,
};

const TSVECTOR: Forms = Forms {
    is_valid: |bytes| Vector::is_valid(bytes),
    read_text: |text, input| Ok(Datum::packed(input.ty, lexemes::read_text(text, input.meter)?)),
    write_text: |_, bytes, out| Vector::new(bytes).write_text(out),
    read_binary: |ty, _, reader| Ok(Datum::packed(ty, lexemes::read_binary(take_rest(reader))?)),
    write_binary: |_, bytes, out| Vector::new(bytes).write_binary(out),
    sort_key: None,
};

const TSQUERY: Forms = Forms {
    is_valid: |bytes| Query::unpack(bytes).is_ok(),
    read_text: |text, input| Ok(Datum::packed(input.ty, query::read_text(text, input.meter)?)),
    write_text: |_, bytes, out| query_of(bytes).write_text(out),
    read_binary: |ty, _, reader| Ok(Datum::packed(ty, Query::unpack(take_rest(reader))?.pack()?)),
    write_binary: |_, bytes, out| out.extend_from_slice(bytes),
    sort_key: None,
};

const ADDRESS: Forms = Forms {
    is_valid: |bytes| Address::unpack(bytes).is_some(),
    read_text: |text, input| Ok(Address::read_text(input.ty, text)?.pack(input.ty)),
    write_text: |ty, bytes, out| out.push_str(&Address::of(bytes).text(ty == TypeId::CIDR)),
    read_binary: |ty, _, reader| Ok(Address::read_binary(ty, take_rest(reader))?.pack(ty)),
    write_binary: |ty, bytes, out| Address::of(bytes).write_binary(ty, out),
    sort_key: None,
};

const MACADDR: Forms = Forms {
    is_valid: |bytes| bytes.len() == address::MAC_BYTES,
    read_text: |text, input| Ok(Datum::packed(input.ty, address::read_mac(text)?)),
    write_text: |_, bytes, out| address::write_mac(bytes, out),
    read_binary: read_fixed,
    write_binary: |_, bytes, out| out.extend_from_slice(bytes),
    sort_key: None,
};

const BITS: Forms = Forms {
    is_valid: bits::is_valid,
    read_text: |text, input| bits::fit(&bits::read_text(text)?, (input.ty, input.typmod), false),
    write_text: |_, bytes, out| {
        out.extend(bits::unpack(bytes).map(|bit| if bit { '1' } else { '0' }));
    },
    read_binary: |ty, typmod, reader| {
        bits::fit(&bits::read_binary(take_rest(reader))?, (ty, typmod), false)
    },
    write_binary: |_, bytes, out| bits::write_binary(bytes, out),
    sort_key: None,
};

const MACADDR8: Forms = Forms {
    is_valid: |bytes| bytes.len() == 8,
    read_text: |text, _| address::read_mac8(text),
    read_binary: |ty, typmod, reader| match reader.rest().len() {
        address::MAC_BYTES => Ok(address::widened_mac(take_rest(reader))),
        _ => read_fixed(ty, typmod, reader),
    },
    ..MACADDR
};

const MONEY: Forms = Forms {
    is_valid: |bytes| bytes.len() == 8,
    read_text: |text, input| {
        input.locales.check_money()?;
        Money::read_text(text).map(Money::pack)
    },
    write_text: |_, bytes, out| Money::of(bytes).write_text(out),
    read_binary: |_, _, reader| {
        Ok(Money { cents: i64::from_be_bytes(reader.array().map_err(|_| too_short())?) }.pack())
    },
    write_binary: |_, bytes, out| out.extend(Money::of(bytes).cents.to_be_bytes()),
    sort_key: None,
};

const XID8: Forms = Forms {
    is_valid: |bytes| bytes.len() == 8,
    read_text: |text, input| Ok(identifiers::read_xid(input.ty, text)),
    write_text: |_, bytes, out| out.push_str(&identifiers::number(bytes).to_string()),
    read_binary: read_fixed,
    write_binary: |_, bytes, out| out.extend_from_slice(bytes),
    sort_key: None,
};

const XID: Forms = Forms { is_valid: |bytes| bytes.len() == 4, ..XID8 };

const TID: Forms = Forms {
    is_valid: |bytes| bytes.len() >= identifiers::POSITION_BYTES,
    read_binary: |ty, _, reader| {
        let position = reader.take(identifiers::POSITION_BYTES).map_err(|_| too_short())?;
        Ok(Datum::packed(ty, [position, take_rest(reader)].concat()))
    },
    read_text: |text, _| identifiers::read_tid(text),
    write_text: |_, bytes, out| out.push_str(&identifiers::tid_text(bytes)),
    ..XID8
};

const SNAPSHOT: Forms = Forms {
    is_valid: |bytes| Snapshot::read_binary(bytes).is_ok(),
    read_text: |text, input| Ok(Snapshot::read_text(text)?.pack(input.ty)),
    write_text: |_, bytes, out| out.push_str(&Snapshot::of(bytes).text()),
    read_binary: |ty, _, reader| Ok(Snapshot::read_binary(take_rest(reader))?.pack(ty)),
    write_binary: |_, bytes, out| out.extend_from_slice(bytes),
    sort_key: None,
};

const LQUERY: Forms = Forms {
    read_text: |text, input| ltree::read_text(input.ty, text),
    read_binary: |ty, _, reader| ltree::read_text(ty, versioned_text(ty, reader)?),
    ..JSONPATH
};

const LTXTQUERY: Forms = LQUERY;

/// The end of a label sorts before any character.
const LTREE: Forms = Forms {
    sort_key: Some(|bytes| {
        bytes.iter().map(|byte| if *byte == b'.' { 1 } else { *byte }).collect()
    }),
    ..LQUERY
};
