//! The functions of large objects. They check the caller's privileges themselves, and run their statements as a superuser.
//!
//! ```text
//! store  the rows     access  owners, privileges and comments
//! ```

mod access;
mod store;

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::large_objects::{COMMENT, GRANT, SET_OWNER};
use phantom_types::Datum::{self, Bool, Bytes, Int4, Int8, Oid, Text};

use super::{Pass, invalid};
use crate::context::Step;
use crate::descriptors::Descriptor;
use access::{ALL, SELECT, lock_owned_object, object_with_rights};
use store::{OBJECT_BYTES_MAX, end_of};

/// The bits of `lo_open`'s mode.
const WRITE: i32 = 0x2_0000;
const READ: i32 = 0x4_0000;

/// Runs the function with a name.
pub(super) fn call(pass: &mut Pass<'_, '_>, name: &str, arguments: &[Datum]) -> Step<Datum> {
    match (name, arguments) {
        (phantom_catalog::large_objects::CREATE_TABLES, _) => {
            pass.create_tables().map(|()| Datum::text(""))
        }
        ("lo_creat", _) => pass.create(0).map(Oid),
        (_, [Oid(object), others @ ..]) => on_object(pass, name, *object, others),
        (_, [Int4(number), others @ ..]) => on_descriptor(pass, name, *number, others),
        _ => unreachable!("{name} has other parameters"),
    }
}

/// Runs a function whose first argument is an object.
fn on_object(pass: &mut Pass<'_, '_>, name: &str, oid: u32, others: &[Datum]) -> Step<Datum> {
    let void = Datum::text("");
    Ok(match (name, others) {
        ("lo_create", []) => Oid(pass.create(oid)?),
        ("lo_from_bytea", [Bytes(bytes)]) => {
            let oid = pass.create(oid)?;
            pass.write(oid, 0, bytes)?;
            Oid(oid)
        }
        ("lo_open", [Int4(mode)]) if mode & (READ | WRITE) == 0 => {
            return Err(invalid(format!("invalid flags for opening a large object: {mode}")).into());
        }
        ("lo_open", [Int4(mode)]) => {
            let object =
                object_with_rights(pass, oid, if mode & WRITE == 0 { SELECT } else { ALL })?;
            let read_version = (mode & WRITE == 0).then_some(object.version);
            Int4(pass.cx.host.descriptors().add(Descriptor {
                object: oid,
                position: 0,
                moved_at: None,
                read_version,
            })?)
        }
        ("lo_get", [_, Int4(..0)]) => {
            return Err(invalid("requested length cannot be negative".into()).into());
        }
        ("lo_get", _) => {
            let object = object_with_rights(pass, oid, SELECT)?;
            let (start, wanted) = if let [Int8(start), Int4(wanted)] = *others {
                (start, wanted.into())
            } else {
                (0, i64::MAX)
            };
            Bytes(pass.read(&object, within_limit(start, "seek")?, wanted)?.0.into())
        }
        ("lo_put", [Int8(start), Bytes(bytes)]) => {
            object_with_rights(pass, oid, ALL)?;
            pass.write(oid, within_limit(*start, "seek")?, bytes)?;
            void
        }
        ("lo_unlink", []) => {
            lock_owned_object(pass, oid)?;
            pass.unlink(oid)?;
            pass.cx.host.descriptors().close_all_of(oid);
            Int4(1)
        }
        (SET_OWNER, [Oid(owner)]) => access::set_owner(pass, oid, *owner).map(|()| void)?,
        (GRANT, &[Oid(role), Int4(rights), Bool(is_grant)]) => {
            access::grant(pass, oid, role, rights & ALL, is_grant).map(|()| void)?
        }
        (COMMENT, [Text(comment)]) => access::comment(pass, oid, comment).map(|()| void)?,
        _ => unreachable!("{name} has other parameters"),
    })
}

/// Runs a function whose first argument is a descriptor.
fn on_descriptor(
    pass: &mut Pass<'_, '_>,
    name: &str,
    number: i32,
    others: &[Datum],
) -> Step<Datum> {
    let mut open = pass.cx.host.descriptors().get(number)?.clone();
    let amount = others.first().and_then(Datum::as_i64).unwrap_or_default();
    let result = match (name, others) {
        ("lo_close", []) => {
            pass.cx.host.descriptors().close(number);
            return Ok(Int4(0));
        }
        ("lo_tell" | "lo_tell64", []) => Int8(open.position),
        ("lo_lseek" | "lo_lseek64", [_, Int4(whence)]) => {
            // The values of `whence` are SEEK_SET, SEEK_CUR and SEEK_END.
            let base = match whence {
                0 => 0,
                1 => open.position,
                2 => {
                    let object = pass.object(open.object)?;
                    check_unchanged(&open, &object.version)?;
                    object.size
                }
                _ => return Err(invalid(format!("invalid whence setting: {whence}")).into()),
            };
            open.position = within_limit(base.wrapping_add(amount), "seek")?;
            Int8(open.position)
        }
        ("loread", _) => {
            let object = pass.object(open.object)?;
            let (bytes, version) = pass.read(&object, open.position, amount)?;
            check_unchanged(&open, &version)?;
            open.position = end_of(open.position, &bytes);
            Bytes(bytes.into())
        }
        _ if open.read_version.is_some() => {
            let message = format!("large object descriptor {number} was not opened for writing");
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        ("lowrite", [Bytes(bytes)]) => {
            pass.write(open.object, open.position, bytes)?;
            open.position = end_of(open.position, bytes);
            Int4(end_of(0, bytes) as i32)
        }
        ("lo_truncate" | "lo_truncate64", _) => {
            pass.truncate(open.object, within_limit(amount, "truncation")?)?;
            Int4(0)
        }
        _ => unreachable!("{name} has other parameters"),
    };

    pass.cx.host.descriptors().move_to(number, open.position);
    if !matches!(name, "lo_tell" | "lo_lseek") {
        return Ok(result);
    }
    i32::try_from(open.position).map(Int4).map_err(|_| {
        let message = format!("{name} result out of range for large-object descriptor {number}");
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message).into()
    })
}

/// A descriptor for reading shows the object as it was when it was opened, and no snapshot is kept for that.
fn check_unchanged(open: &Descriptor, version: &Datum) -> Result<()> {
    if open.read_version.as_ref().is_none_or(|opened| opened == version) {
        return Ok(());
    }
    Err(Error::unsupported("reading a large object that has changed since it was opened read-only")
        .with_hint("Open it again, or use REPEATABLE READ."))
}

fn within_limit(position: i64, purpose: &str) -> Result<i64> {
    if (0..=OBJECT_BYTES_MAX).contains(&position) {
        return Ok(position);
    }
    Err(invalid(format!("invalid large object {purpose} target: {position}")))
}

/// Whether a call opens an object for writing. Unlike a reader, it then sees the earlier writes of its statement.
pub(crate) fn opens_for_writing(call: &crate::context::Invocation) -> bool {
    matches!(call.arguments[..], [_, Datum::Int4(mode)] if mode & WRITE != 0)
        && call.callee.routine().is_some_and(|routine| {
            routine.name == "lo_open" && phantom_catalog::built_in_routines::contains(routine)
        })
}
