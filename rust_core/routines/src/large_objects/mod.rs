//! The functions of large objects. They check the caller's privileges themselves, and run their statements as a superuser.
//!
//! ```text
//! store  the rows     script  the statements of one call
//! ```

mod script;
mod store;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::Routine;
use phantom_query::catalog::large_objects::SET_OWNER;
use phantom_types::Datum::{self, Bytes, Int4, Int8, Oid};

use crate::context::{Context, Reply, Step, Stop};
use crate::descriptors::Descriptor;
use crate::rows::Rows;
use script::Script;
use store::{OBJECT_BYTES_MAX, Object, Store, end_of};

/// The bits of `lo_open`'s mode.
const WRITE: i32 = 0x2_0000;
const READ: i32 = 0x4_0000;

/// A running call.
pub(crate) struct LargeObjectCall {
    routine: Arc<Routine>,
    arguments: Vec<Datum>,
    caller: u32,
    pub script: Script,
}

impl LargeObjectCall {
    /// Begins a call, while the session still has the caller's role.
    pub fn new(routine: &Arc<Routine>, arguments: &[Datum], cx: &Context<'_>) -> Self {
        let settings = cx.host.settings();
        let caller = settings.format().names.role(settings.role()).unwrap_or_default();
        Self {
            routine: Arc::clone(routine),
            arguments: arguments.to_vec(),
            caller,
            script: Script::default(),
        }
    }

    /// Continues until it must wait, or has ended.
    pub fn run(&mut self, reply: Reply, cx: &mut Context<'_>) -> Stop {
        self.script.restart(reply, cx);
        let store = &mut Store { script: &mut self.script, cx, caller: self.caller };
        let result = match (self.routine.name.as_str(), self.arguments.as_slice()) {
            ("lo_creat", _) => store.create(0).map(Oid),
            (name, [Oid(object), others @ ..]) => on_object(store, name, *object, others),
            (name, [Int4(number), others @ ..]) => on_descriptor(store, name, *number, others),
            (name, _) => unreachable!("{name} has other parameters"),
        };
        result.map_or_else(|stop| stop, |value| Stop::Return(Rows::of(vec![value])))
    }
}

/// Runs a function whose first argument is an object.
fn on_object(store: &mut Store<'_, '_>, name: &str, oid: u32, others: &[Datum]) -> Step<Datum> {
    const DENIED: &str = "permission denied for";
    const NOT_OWNER: &str = "must be owner of";
    let void = Datum::text("");
    Ok(match (name, others) {
        ("lo_create", []) => Oid(store.create(oid)?),
        ("lo_from_bytea", [Bytes(bytes)]) => {
            let oid = store.create(oid)?;
            store.write(oid, 0, bytes)?;
            Oid(oid)
        }
        ("lo_open", [Int4(mode)]) if mode & (READ | WRITE) == 0 => {
            return Err(invalid(format!("invalid flags for opening a large object: {mode}")).into());
        }
        ("lo_open", [Int4(mode)]) => {
            let object = owned(store, oid, DENIED)?;
            let read_version = (mode & WRITE == 0).then_some(object.version);
            Int4(store.cx.host.descriptors().add(Descriptor {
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
            let object = owned(store, oid, DENIED)?;
            let (start, wanted) = if let [Int8(start), Int4(wanted)] = *others {
                (start, wanted.into())
            } else {
                (0, i64::MAX)
            };
            Bytes(store.read(&object, within_limit(start, "seek")?, wanted)?.0.into())
        }
        ("lo_put", [Int8(start), Bytes(bytes)]) => {
            owned(store, oid, DENIED)?;
            store.write(oid, within_limit(*start, "seek")?, bytes)?;
            void
        }
        ("lo_unlink", []) => {
            owned(store, oid, NOT_OWNER)?;
            store.unlink(oid)?;
            store.cx.host.descriptors().close_all_of(oid);
            Int4(1)
        }
        (SET_OWNER, [Oid(owner)]) => {
            if store.object(oid)?.owner != *owner {
                owned(store, oid, NOT_OWNER)?;
                check_member(store, *owner)?;
                store.set_owner(oid, *owner)?;
            }
            void
        }
        _ => unreachable!("{name} has other parameters"),
    })
}

/// Runs a function whose first argument is a descriptor.
fn on_descriptor(
    store: &mut Store<'_, '_>,
    name: &str,
    number: i32,
    others: &[Datum],
) -> Step<Datum> {
    let mut open = store.cx.host.descriptors().get(number)?.clone();
    let amount = others.first().and_then(Datum::as_i64).unwrap_or_default();
    let result = match (name, others) {
        ("lo_close", []) => {
            store.cx.host.descriptors().close(number);
            return Ok(Int4(0));
        }
        ("lo_tell" | "lo_tell64", []) => Int8(open.position),
        ("lo_lseek" | "lo_lseek64", [_, Int4(whence)]) => {
            let base = match whence {
                0 => 0,
                1 => open.position,
                2 => {
                    let object = store.object(open.object)?;
                    check_unchanged(&open, &object.version)?;
                    object.size
                }
                _ => return Err(invalid(format!("invalid whence setting: {whence}")).into()),
            };
            open.position = within_limit(base.wrapping_add(amount), "seek")?;
            Int8(open.position)
        }
        ("loread", _) => {
            let object = store.object(open.object)?;
            let (bytes, version) = store.read(&object, open.position, amount)?;
            check_unchanged(&open, &version)?;
            open.position = end_of(open.position, &bytes);
            Bytes(bytes.into())
        }
        _ if open.read_version.is_some() => {
            let message = format!("large object descriptor {number} was not opened for writing");
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        ("lowrite", [Bytes(bytes)]) => {
            store.write(open.object, open.position, bytes)?;
            open.position = end_of(open.position, bytes);
            Int4(end_of(0, bytes) as i32)
        }
        ("lo_truncate" | "lo_truncate64", _) => {
            store.truncate(open.object, within_limit(amount, "truncation")?)?;
            Int4(0)
        }
        _ => unreachable!("{name} has other parameters"),
    };

    store.cx.host.descriptors().move_to(number, open.position);
    if !matches!(name, "lo_tell" | "lo_lseek") {
        return Ok(result);
    }
    i32::try_from(open.position).map(Int4).map_err(|_| {
        let message = format!("{name} result out of range for large-object descriptor {number}");
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message).into()
    })
}

/// An object whose owner's privileges the caller has. `refusal` begins the error.
fn owned(store: &mut Store<'_, '_>, oid: u32, refusal: &str) -> Step<Object> {
    let refused =
        || Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, format!("{refusal} large object {oid}"));
    Ok(Some(store.object(oid)?).filter(|it| it.is_owned).ok_or_else(refused)?)
}

fn check_member(store: &Store<'_, '_>, role: u32) -> Result<()> {
    let names = &store.cx.eval.format.names;
    let unknown =
        || Error::new(sqlstate::UNDEFINED_OBJECT, format!("role with OID {role} does not exist"));
    let name = names.role_name(role).ok_or_else(unknown)?;
    if role == store.caller
        || names.is_superuser(store.caller)
        || names.may_become(store.caller, role)
    {
        return Ok(());
    }
    Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, format!("must be member of role \"{name}\"")))
}

/// A descriptor for reading shows the object as it was when it was opened, and no snapshot is kept for that.
fn check_unchanged(open: &Descriptor, version: &Datum) -> Result<()> {
    if open.read_version.as_ref().is_none_or(|it| it == version) {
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

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}
