//! The CBOR encoding of a request's operation: queries with parameters, system rows, commits and
//! locks.

use std::borrow::Cow;

use crate::cbor::{
    Out, Read, Written, counted, expect_fields, list, maybe, read_mode, write_list, write_maybe,
};
use crate::leader::work::{Advisory, AdvisoryAsk, Call, Expected, Query, RowPut, RowSpan, Work};
use minicbor::Decoder;
use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use phantom_base::Term;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_groups::entry::BoundTable;
use phantom_mvcc::Mode;
use phantom_types::{Datum, format};

use super::shards::{
    read_request, read_table_locks, read_values, write_request, write_table_locks, write_values,
};
use super::values::{for_peer, read_eval, write_eval};

pub fn write_work(work: &Work, has_tree: bool, out: &mut Out<'_>) -> Written {
    match work {
        Work::Query(query) => {
            if let Some(table) = &query.built {
                out.array(3)?.u8(30)?.bytes(&table.encode())?;
            }
            let has_repeats = !query.repeated_reads.is_empty();
            let has_values = !query.values.is_empty() || has_repeats;
            out.array(6 + u64::from(has_values) + u64::from(has_repeats))?;
            out.u8(0)?.bool(query.is_point)?;
            write_call(&query.call, has_tree, out)?;
            let has_hnsw = matches!(&query.call, Call::Local { planned, .. }
                if planned.tables.iter().any(|table| table.has_hnsw()));
            let eval = match &query.call {
                Call::Local { planned, .. } => for_peer(&query.eval, &planned.tables),
                Call::Remote { .. } => Cow::Borrowed(&query.eval),
            };
            write_eval(&eval, has_hnsw, out)?;
            if has_values {
                write_list(&query.values, out, write_values)?;
            }
            if has_repeats {
                out.encode(&query.repeated_reads)?;
            }
            Ok(())
        }
        Work::Commit(tables) => write_tables(tables, out.array(2)?.u8(3)?),
        Work::Shard(work) => write_request(work, out.array(2)?.u8(7)?),
        Work::Locks => out.array(1)?.u8(5).map(|_| ()),
        Work::Ask(term) => out.array(2)?.u8(6)?.u64(term.0).map(|_| ()),
        Work::Advisory(Advisory { beside, ask }) => {
            out.array(3)?.u8(4)?;
            write_maybe(beside.as_ref().map(<[u8; 16]>::as_slice), out)?;
            match ask {
                AdvisoryAsk::Take { key, mode, waits } => {
                    out.array(3)?.bytes(key)?.u8(*mode as u8)?.bool(*waits).map(|_| ())
                }
                AdvisoryAsk::Leave(locks) => {
                    out.array(1)?;
                    write_left(locks, out)
                }
                AdvisoryAsk::Tables(locks) => write_table_locks(locks, out),
            }
        }
        Work::ReadRows(spans) => {
            out.array(2)?.u8(1)?.array(spans.len() as u64)?;
            for span in spans {
                out.array(2)?.u64(span.relation)?;
                write_maybe(span.key.as_deref(), out)?;
            }
            Ok(())
        }
        Work::WriteRows(puts) => {
            out.array(2)?.u8(2)?.array(puts.len() as u64)?;
            for put in puts {
                out.array(4)?.u64(put.relation)?.bytes(&put.key)?;
                write_maybe(put.value.as_deref(), out)?;
                match &put.expected {
                    Expected::Anything => out.null().map(|_| ())?,
                    Expected::Version(version) => out.u64(*version).map(|_| ())?,
                    Expected::Row(row) => write_maybe(row.as_deref(), out.array(1)?)?,
                    Expected::Held(row) => out.array(2)?.bytes(row)?.null().map(|_| ())?,
                    Expected::Unused => out.array(0).map(|_| ())?,
                }
            }
            Ok(())
        }
    }
}

fn write_call(call: &Call, has_tree: bool, out: &mut Out<'_>) -> Written {
    match call {
        Call::Local { planned, parameters } => {
            out.bytes(&planned.hash.to_be_bytes())?;
            write_maybe(has_tree.then_some(&*planned.encoded), out)?;
            out.array(parameters.len() as u64)?;
            for value in parameters.iter() {
                write_maybe(encode_value(value).as_deref(), out)?;
            }
        }
        Call::Remote { hash, tree, parameters } => {
            out.bytes(&hash.to_be_bytes())?;
            write_maybe(tree.as_deref().filter(|_| has_tree), out)?;
            out.array(parameters.len() as u64)?;
            for value in parameters {
                write_maybe(value.as_deref(), out)?;
            }
        }
    }
    Ok(())
}

pub fn read_work(input: &mut Decoder<'_>) -> Read<Work> {
    let fields = counted(input)?;
    Ok(match (input.u8()?, fields) {
        (0, 6..=8) => Work::Query(Box::new(read_query(input, fields)?)),
        (30, 3) => {
            let table = Table::decode(input.bytes()?)
                .map_err(|error| DecodeError::message(&error.message))?;
            expect_fields(input, 6)?;
            input.u8()?;
            Work::Query(Box::new(Query { built: Some(Arc::new(table)), ..read_query(input, 6)? }))
        }
        (1, 2) => Work::ReadRows(list(input, |input| {
            expect_fields(input, 2)?;
            let relation = input.u64()?;
            Ok(RowSpan { relation, key: maybe(input, |input| Ok(input.bytes()?.to_vec()))? })
        })?),
        (2, 2) => Work::WriteRows(list(input, |input| {
            expect_fields(input, 4)?;
            Ok(RowPut {
                relation: input.u64()?,
                key: input.bytes()?.to_vec(),
                value: maybe(input, |input| Ok(input.bytes()?.to_vec()))?,
                expected: maybe(input, read_expected)?.unwrap_or(Expected::Anything),
            })
        })?),
        (3, 2) => Work::Commit(read_tables(input)?),
        (7, 2) => Work::Shard(read_request(input)?),
        (5, 1) => Work::Locks,
        (6, 2) => Work::Ask(Term(input.u64()?)),
        (4, 3) => {
            let beside = maybe(input, |input| Ok(input.bytes()?.try_into()))?.transpose();
            let beside = beside.map_err(|_| DecodeError::message("invalid transaction ID"))?;
            let ask = match counted(input)? {
                3 => AdvisoryAsk::Take {
                    key: input.bytes()?.to_vec(),
                    mode: read_mode(input)?,
                    waits: input.bool()?,
                },
                1 => AdvisoryAsk::Leave(read_left(input)?),
                4 => AdvisoryAsk::Tables(read_table_locks(input)?),
                fields => {
                    return Err(DecodeError::message(format!(
                        "invalid locks with {fields} fields"
                    )));
                }
            };
            Work::Advisory(Advisory { beside, ask })
        }
        (tag, _) => {
            return Err(DecodeError::message(format!("unknown work {tag} with {fields} fields")));
        }
    })
}

fn read_query(input: &mut Decoder<'_>, fields: u64) -> Read<Query> {
    let is_point = input.bool()?;
    let hash = input.bytes()?.try_into().map_err(|_| DecodeError::message("invalid plan hash"))?;
    let hash = u128::from_be_bytes(hash);
    let tree = maybe(input, |input| input.bytes().map(Arc::from))?;
    let value = |input: &mut Decoder<'_>| maybe(input, |input| Ok(input.bytes()?.to_vec()));
    let call = Call::Remote { hash, tree, parameters: list(input, value)? };
    let query = Query::new(call, read_eval(input)?, is_point);
    let values = if fields > 6 { list(input, read_values)? } else { Vec::new() };
    let repeated_reads =
        if fields > 7 { input.decode()? } else { crate::leader::RepeatedReads::default() };
    Ok(Query { values, repeated_reads, ..query })
}

pub fn write_tables(tables: &[BoundTable], out: &mut Out<'_>) -> Written {
    write_list(tables, out, |table, out| out.array(2)?.u32(table.oid)?.u32(table.version).map(drop))
}

pub fn read_tables(input: &mut Decoder<'_>) -> Read<Vec<BoundTable>> {
    list(input, |input| {
        expect_fields(input, 2)?;
        Ok(BoundTable { oid: input.u32()?, version: input.u32()? })
    })
}

fn read_expected(input: &mut Decoder<'_>) -> Read<Expected> {
    if input.datatype()? != Type::Array {
        return Ok(Expected::Version(input.u64()?));
    }
    let fields = counted(input)?;
    if fields == 0 {
        return Ok(Expected::Unused);
    }
    let row = maybe(input, |input| Ok(input.bytes()?.to_vec()))?;
    match (fields, row) {
        (1, row) => Ok(Expected::Row(row)),
        (2, Some(row)) => {
            input.null()?;
            Ok(Expected::Held(row))
        }
        _ => Err(DecodeError::message(format!("invalid precondition with {fields} fields"))),
    }
}

/// Encodes advisory locks to release: each full key, with the mode to downgrade to or null.
pub fn write_left(locks: &[(Vec<u8>, Option<Mode>)], out: &mut Out<'_>) -> Written {
    out.array(locks.len() as u64)?;
    for (key, left) in locks {
        out.array(2)?.bytes(key)?;
        match left {
            Some(mode) => out.u8(*mode as u8)?,
            None => out.null()?,
        };
    }
    Ok(())
}

pub fn read_left(input: &mut Decoder<'_>) -> Read<Vec<(Vec<u8>, Option<Mode>)>> {
    list(input, |input| {
        expect_fields(input, 2)?;
        Ok((input.bytes()?.to_vec(), maybe(input, read_mode)?))
    })
}

/// Encodes parameter values in PostgreSQL's binary format.
pub fn encode_values(values: &[Datum]) -> Vec<Option<Vec<u8>>> {
    values.iter().map(|value| encode_value(value).map(Cow::into_owned)).collect()
}

fn encode_value(value: &Datum) -> Option<Cow<'_, [u8]>> {
    match value {
        Datum::Null => None,
        Datum::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
        Datum::Text(text) => Some(text.as_bytes().into()),
        _ => {
            let mut bytes = Vec::new();
            format::write_binary(value, &mut bytes);
            Some(bytes.into())
        }
    }
}
