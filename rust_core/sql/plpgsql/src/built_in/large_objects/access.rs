//! The owners, privileges and comments of large objects. Only an owner grants, so no grantor is stored.

use phantom_base::{Error, Result, Severity, SqlState, sqlstate};
use phantom_catalog::PUBLIC_ROLE;
use phantom_types::{Datum, FIRST_USER_OID, Right, TypeId};

use super::store::Object;
use crate::built_in::{Pass, array, oid, text};
use crate::context::Step;

pub(super) const SELECT: i32 = Right::Select as i32;
pub(super) const ALL: i32 = SELECT | Right::Update as i32;

fn denied(reason: &str, object: u32) -> Error {
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, format!("{reason} large object {object}"))
}

/// Whether the caller has a role's privileges.
fn acts_for(pass: &Pass<'_, '_>, role: u32) -> bool {
    let names = &pass.cx.eval.format.names;
    role == PUBLIC_ROLE
        || role == pass.caller
        || names.is_superuser(pass.caller)
        || names.acts_for(pass.caller, role)
}

fn grants_of(object: &Object) -> Vec<(u32, i32)> {
    object.grants.clone().unwrap_or_else(|| vec![(object.owner, ALL)])
}

fn rights_on(pass: &Pass<'_, '_>, object: &Object) -> i32 {
    if pass.cx.eval.format.names.is_superuser(pass.caller) {
        return ALL;
    }
    grants_of(object)
        .into_iter()
        .filter(|(role, _)| acts_for(pass, *role))
        .fold(0, |all, (_, rights)| all | rights)
}

/// An object on which the caller has all of some privileges.
pub(super) fn object_with_rights(
    pass: &mut Pass<'_, '_>,
    number: u32,
    rights: i32,
) -> Step<Object> {
    let object = pass.object(number)?;
    if rights_on(pass, &object) & rights != rights {
        return Err(denied("permission denied for", number).into());
    }
    Ok(object)
}

/// Locks an object whose owner's privileges the caller has.
pub(super) fn lock_owned_object(pass: &mut Pass<'_, '_>, number: u32) -> Step<Object> {
    let object = pass.locked_object(number)?;
    if !acts_for(pass, object.owner) {
        return Err(denied("must be owner of", number).into());
    }
    Ok(object)
}

fn add_grant(grants: &mut Vec<(u32, i32)>, role: u32, rights: i32) {
    match grants.iter_mut().find(|(grantee, _)| *grantee == role) {
        Some((_, granted)) => *granted |= rights,
        None => grants.push((role, rights)),
    }
}

fn put_grants(pass: &mut Pass<'_, '_>, number: u32, grants: &[(u32, i32)]) -> Step {
    let granted = grants.iter().filter(|(_, rights)| *rights != 0);
    let (roles, rights): (Vec<_>, Vec<_>) =
        granted.map(|(role, rights)| (Datum::Oid(*role), Datum::Int4(*rights))).unzip();
    let update = "UPDATE pg_large_objects.objects SET grantees = $2, rights = $3 WHERE oid = $1";
    pass.run(
        update,
        &[oid(number), array(TypeId::OID_ARRAY, &roles), array(TypeId::INT4_ARRAY, &rights)],
    )
    .map(drop)
}

/// GRANT or REVOKE.
pub(super) fn grant(
    pass: &mut Pass<'_, '_>,
    number: u32,
    role: u32,
    rights: i32,
    is_grant: bool,
) -> Step {
    let object = pass.object(number)?;
    if !acts_for(pass, object.owner) {
        if rights_on(pass, &object) == 0 {
            return Err(denied("permission denied for", number).into());
        }
        let (code, outcome) =
            if is_grant { (b"01007", "were granted") } else { (b"01006", "could be revoked") };
        let message = format!("no privileges {outcome} for \"large object {number}\"");
        pass.cx.host.notice(Error::new(SqlState(*code), message).with_severity(Severity::Warning));
        return Ok(());
    }

    if is_grant {
        hold_role(pass, role)?;
    }
    let mut grants = grants_of(&lock_owned_object(pass, number)?);
    if is_grant {
        add_grant(&mut grants, role, rights);
    } else if let Some((_, granted)) = grants.iter_mut().find(|(grantee, _)| *grantee == role) {
        *granted &= !rights;
    }
    put_grants(pass, number, &grants)
}

/// Gives an object to a role, together with its owner's privileges.
pub(super) fn set_owner(pass: &mut Pass<'_, '_>, number: u32, owner: u32) -> Step {
    if pass.object(number)?.owner == owner {
        return Ok(());
    }
    hold_role(pass, owner)?;
    let object = lock_owned_object(pass, number)?;
    check_member(pass, owner)?;
    pass.run(
        "UPDATE pg_large_objects.objects SET owner = $2 WHERE oid = $1",
        &[oid(number), oid(owner)],
    )?;

    let Some(old) = object.grants else { return Ok(()) };
    let mut grants = Vec::new();
    for (role, rights) in old {
        add_grant(&mut grants, if role == object.owner { owner } else { role }, rights);
    }
    put_grants(pass, number, &grants)
}

/// Keeps a role that an object starts to name from being dropped. Fails with `42704` if the role has been
/// dropped already. Call this before locking an existing object, because a transaction that has locked the
/// role may want that object's lock.
pub(super) fn hold_role(pass: &mut Pass<'_, '_>, role: u32) -> Step {
    if role >= FIRST_USER_OID {
        pass.run("SELECT phantom.hold_role($1)", &[oid(role)])?;
    }
    Ok(())
}

fn check_member(pass: &Pass<'_, '_>, role: u32) -> Result<()> {
    let names = &pass.cx.eval.format.names;
    let unknown =
        || Error::new(sqlstate::UNDEFINED_OBJECT, format!("role with OID {role} does not exist"));
    let name = names.role_name(role).ok_or_else(unknown)?;
    if role == pass.caller || names.is_superuser(pass.caller) || names.may_become(pass.caller, role)
    {
        return Ok(());
    }
    Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, format!("must be member of role \"{name}\"")))
}

/// Sets an object's comment. An empty text removes it.
pub(super) fn comment(pass: &mut Pass<'_, '_>, number: u32, comment: &str) -> Step {
    lock_owned_object(pass, number)?;
    let delete = "DELETE FROM pg_large_objects.comments WHERE oid = $1";
    pass.run(delete, &[oid(number)])?;
    if comment.is_empty() {
        return Ok(());
    }
    if pass.run("SELECT FROM pg_large_objects.pg_description LIMIT 0", &[])?.is_none() {
        pass.run_all(include_str!("comments.sql"))?;
    }
    pass.run("INSERT INTO pg_large_objects.comments VALUES ($1, $2)", &[oid(number), text(comment)])
        .map(drop)
}
