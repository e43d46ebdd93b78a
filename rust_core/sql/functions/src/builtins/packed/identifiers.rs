//! The functions of `tid`, `xid`, `xid8` and snapshots. The functions of `txid_snapshot` use `bigint` in
//! place of `xid8`.

use phantom_base::Error;
use phantom_types::packed::bytes_of;
use phantom_types::packed::identifiers::{POSITION_BYTES, Snapshot, number};
use phantom_types::{Column, Datum, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::sets::{MaterializedRows, RowsFn};

fn id_of(value: &Datum) -> u64 {
    value.as_i64().map_or_else(|| number(bytes_of(value)), i64::cast_unsigned)
}

fn datum(ty: TypeId, id: u64) -> Datum {
    if ty == TypeId::INT8 { Datum::Int8(id as i64) } else { Datum::packed(ty, id.to_be_bytes()) }
}

fn snapshot(value: &Datum) -> Snapshot {
    Snapshot::of(bytes_of(value))
}

kernels! {
    XID_EQ = |arguments, _| Ok(Datum::Bool(id_of(&arguments[0]) as u32 == id_of(&arguments[1]) as u32));
    XID_NE = |arguments, _| Ok(Datum::Bool(id_of(&arguments[0]) as u32 != id_of(&arguments[1]) as u32));
    TO_XID = |arguments, _| Ok(Datum::packed(TypeId::XID, &bytes_of(&arguments[0])[4..]));
    IS_VISIBLE = |arguments, _| {
        let Snapshot { xmax, running, .. } = snapshot(&arguments[1]);
        Ok(Datum::Bool(id_of(&arguments[0]) < xmax && !running.contains(&id_of(&arguments[0]))))
    };
}

/// The `ctid` of a row. A commit changes the row's timestamp, so its values identify its version instead.
pub fn tid_of_row(key: &[u8], values: &[Datum]) -> Datum {
    let mut bytes = Vec::new();
    let mut hash = 0;
    for (at, value) in (0_u64..).zip(values).filter(|(_, datum)| !datum.is_null()) {
        bytes.clear();
        bytes.extend(u64::to_be_bytes(hash ^ at));
        phantom_types::format::write_binary(value, &mut bytes);
        hash = phantom_types::codec::key::hash_encoded(&bytes);
    }
    Datum::packed(TypeId::TID, [&[0, 0, 0, 0, 0, 1], key, &hash.to_be_bytes()].concat())
}

/// The `ctid` of the row with a key and values.
const OF_ROW_KEY: Kernel = Kernel::scalar(|arguments, _| {
    let Datum::Bytes(key) = &arguments[0] else { return Ok(Datum::Null) };
    Ok(tid_of_row(key, &arguments[1..]))
});

/// Whether a `tid` names a block and an offset in PostgreSQL's pages. The extreme values, which serve as
/// bounds below and above all rows, do not.
fn is_page_position(value: &Datum) -> bool {
    match value {
        Datum::Array(all) => (0..all.len()).any(|at| is_page_position(&all.elements().datum(at))),
        Datum::Packed(_, bytes) => {
            bytes.len() == POSITION_BYTES && number(bytes) != 0 && bytes[..4] != [u8::MAX; 4]
        }
        _ => false,
    }
}

const CHECKED: Kernel = Kernel::scalar(|arguments, _| {
    if !is_page_position(&arguments[0]) {
        return Ok(arguments[0].clone());
    }
    Err(Error::unsupported("using ctid with a block and an offset").with_hint(
        "Rows are not stored in pages. Use a ctid that a query has returned, or the primary key.",
    ))
});

const XMIN: Kernel = Kernel::typed(|ty, arguments, _| Ok(datum(ty, snapshot(&arguments[0]).xmin)));
const XMAX: Kernel = Kernel::typed(|ty, arguments, _| Ok(datum(ty, snapshot(&arguments[0]).xmax)));

const RUNNING: RowsFn = |types, arguments, _| {
    let ids: Vec<Datum> =
        snapshot(&arguments[0]).running.iter().map(|id| datum(types[0], *id)).collect();
    Ok(MaterializedRows::of(vec![Column::from_datums(types[0], &ids)]))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(bytea, VARIADIC any) -> tid nonstrict", OF_ROW_KEY).oid(crate::oids::TID_OF_KEY),
    function("(anyelement) -> anyelement", CHECKED).oid(crate::oids::CHECKED_TID),
    function("tideq(tid, tid)", super::EQ),
    function("tidne(tid, tid)", super::NE),
    function("tidlt(tid, tid)", super::LT),
    function("tidle(tid, tid)", super::LE),
    function("tidgt(tid, tid)", super::GT),
    function("tidge(tid, tid)", super::GE),
    function("xid8eq(xid8, xid8)", super::EQ),
    function("xid8ne(xid8, xid8)", super::NE),
    function("xid8lt(xid8, xid8)", super::LT),
    function("xid8le(xid8, xid8)", super::LE),
    function("xid8gt(xid8, xid8)", super::GT),
    function("xid8ge(xid8, xid8)", super::GE),
    function("bttidcmp(tid, tid)", super::CMP),
    function("xid8cmp(xid8, xid8)", super::CMP),
    function("xideq(xid, xid)", XID_EQ),
    function("xideqint4(xid, int4)", XID_EQ),
    function("xidneq(xid, xid)", XID_NE),
    function("xidneqint4(xid, int4)", XID_NE),
    function("xid(xid8)", TO_XID),
    function("pg_snapshot_xmin(pg_snapshot)", XMIN),
    function("txid_snapshot_xmin(txid_snapshot)", XMIN),
    function("pg_snapshot_xmax(pg_snapshot)", XMAX),
    function("txid_snapshot_xmax(txid_snapshot)", XMAX),
    set_function("pg_snapshot_xip(pg_snapshot)", RUNNING),
    set_function("txid_snapshot_xip(txid_snapshot)", RUNNING),
    function("pg_visible_in_snapshot(xid8, pg_snapshot)", IS_VISIBLE),
    function("txid_visible_in_snapshot(int8, txid_snapshot)", IS_VISIBLE),
];
