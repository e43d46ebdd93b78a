//! Roles, which log in and hold privileges. A group is a role with members.
//!
//! Like databases (`database.rs`), roles are cluster-wide. Their names live in a reserved schema
//! that users cannot create. Built-in roles exist without a catalog row; if one has a row, the row
//! wins.

pub mod access;
pub mod database;

use std::sync::LazyLock;

use minicbor::{Decode, Encode};
use phantom_base::Set;
use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_types::MembershipKind;
use phantom_types::ROLES;

use super::CatalogSnapshot;
use access::DATABASE_OWNER;

/// The OID of the bootstrap superuser.
pub const POSTGRES: u32 = 10;

/// An attribute of a role. Members do not inherit attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// SUPERUSER: bypasses all privilege checks.
    Superuser = 1,
    /// INHERIT: has the privileges of the roles that it is a member of.
    Inherit = 2,
    /// CREATEROLE: may create, alter and drop roles.
    CreateRole = 4,
    /// CREATEDB: may create databases.
    CreateDb = 8,
    /// LOGIN: may start sessions.
    Login = 16,
    /// REPLICATION: may start replication.
    Replication = 32,
    /// BYPASSRLS: ignores row security policies.
    BypassRls = 64,
}

/// A membership in a role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Membership {
    /// The OID of that role.
    #[n(0)]
    pub role: u32,
    /// WITH ADMIN OPTION.
    #[n(1)]
    pub is_admin: bool,
    /// The role that granted the membership.
    #[n(2)]
    pub grantor: u32,
    /// WITH INHERIT. Without it, the member's attribute decides.
    #[n(3)]
    pub inherits: Option<bool>,
    /// WITH SET, which is true by default.
    #[n(4)]
    pub may_set: Option<bool>,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Role {
    /// Its OID; never reused.
    #[n(1)]
    pub oid: u32,
    /// Incremented by each change; 0 for a built-in role without a catalog row.
    #[n(2)]
    pub version: u32,
    /// Its name.
    #[n(7)]
    pub name: String,
    /// A mask of `Attribute`s.
    #[n(8)]
    pub attributes: u8,
    /// The maximum number of its sessions on one node; -1 is unlimited.
    #[n(9)]
    pub connection_limit: i32,
    /// When its password expires, in microseconds since 2000-01-01 UTC.
    #[n(10)]
    pub valid_until: Option<i64>,
    /// The verifier of its password.
    #[n(11)]
    pub password: Option<String>,
    /// The roles that it is a member of.
    #[n(13)]
    pub member_of: Vec<Membership>,
    /// The initial settings of its sessions.
    #[n(14)]
    pub settings: Vec<(String, String)>,
    /// The text of COMMENT ON.
    #[n(12)]
    pub comment: Option<String>,
}

cbor::record!(Role, 15..);

/// The built-in roles.
static KNOWN: LazyLock<Vec<Arc<Role>>> = LazyLock::new(|| {
    /// The roles that `pg_monitor` is a member of.
    const READERS: [u32; 3] = [3374, 3375, 3377];
    let role = |(oid, name): &(u32, &str)| {
        let member = |role: &u32| Membership {
            role: *role,
            is_admin: false,
            grantor: POSTGRES,
            ..Membership::default()
        };
        let member_of = if *name == "pg_monitor" { &READERS[..] } else { &[] };
        Arc::new(Role {
            oid: *oid,
            name: (*name).to_owned(),
            attributes: if *oid == POSTGRES { 127 } else { Attribute::Inherit as u8 },
            connection_limit: -1,
            member_of: member_of.iter().map(member).collect(),
            ..Role::default()
        })
    };
    ROLES.iter().map(role).collect()
});

impl Role {
    /// The OID of `pg_maintain`.
    pub const MAINTAIN: u32 = 6337;

    /// The reserved schema that holds the names of roles.
    pub const SCHEMA: &str = "pg_authid";

    /// The built-in roles, in their initial state.
    pub fn known() -> &'static [Arc<Self>] {
        &KNOWN
    }

    /// Whether it has an attribute.
    pub fn has(&self, attribute: Attribute) -> bool {
        self.attributes & attribute as u8 != 0
    }

    /// Whether one of its memberships passes privileges on.
    pub fn inherits(&self, membership: &Membership) -> bool {
        membership.inherits.unwrap_or(self.has(Attribute::Inherit))
    }

    /// Whether it is a built-in role.
    pub fn is_built_in(&self) -> bool {
        ROLES.iter().any(|(oid, _)| *oid == self.oid)
    }
}

impl CatalogSnapshot {
    /// A role and all roles that it is transitively a member of. Only the memberships that
    /// satisfy `follows` are followed.
    pub fn memberships(&self, role: u32, follows: impl Fn(&Role, &Membership) -> bool) -> Set<u32> {
        let mut found = Set::from([role]);
        let mut next = vec![role];
        while let Some(role) = next.pop().and_then(|oid| self.role_by_oid(oid)) {
            let others = role
                .member_of
                .iter()
                .filter(|membership| follows(role, membership))
                .map(|membership| membership.role);
            next.extend(others.filter(|other| found.insert(*other)));
        }
        // The bootstrap superuser needs no such membership.
        let owner = self.database().access.owner;
        if owner != POSTGRES && found.contains(&owner) {
            found.insert(DATABASE_OWNER);
        }
        found
    }

    /// Whether `role` has the privileges of `other`: it is that role, a superuser, or inherits from
    /// it.
    pub fn acts_for(&self, role: u32, other: u32) -> bool {
        role == other
            || self.is_superuser(role)
            || self.memberships(role, Role::inherits).contains(&other)
    }

    /// Whether `role` may SET ROLE to `other`.
    pub fn may_become(&self, role: u32, other: u32) -> bool {
        role == other
            || self.is_superuser(role)
            || self
                .memberships(role, |_, membership| membership.may_set != Some(false))
                .contains(&other)
    }

    /// Whether `role` belongs to `other`.
    pub fn is_member(&self, role: u32, other: u32, kind: MembershipKind) -> bool {
        let direct = |oid: u32| {
            let role = self.role_by_oid(oid)?;
            Some((role, role.member_of.iter().find(|membership| membership.role == other)?))
        };
        let all = || self.memberships(role, |_, _| true);
        match kind {
            MembershipKind::DirectlyInherited => {
                direct(role).is_some_and(|(role, membership)| role.inherits(membership))
            }
            MembershipKind::DirectlySettable => {
                direct(role).is_some_and(|(_, membership)| membership.may_set != Some(false))
            }
            _ if self.is_superuser(role) => true,
            MembershipKind::Any => all().contains(&other),
            MembershipKind::Admin => {
                all().into_iter().filter_map(direct).any(|(_, membership)| membership.is_admin)
            }
        }
    }

    /// Whether a role is a superuser.
    pub fn is_superuser(&self, role: u32) -> bool {
        self.role_by_oid(role).is_some_and(|role| role.has(Attribute::Superuser))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Object;

    #[test]
    fn the_bytes_are_those_of_the_python_half() {
        let text = |text: &str| text.to_owned();
        let role = Role {
            oid: 20_001,
            version: 3,
            name: text("ada"),
            attributes: Attribute::Inherit as u8 | Attribute::Login as u8,
            connection_limit: 7,
            valid_until: Some(1 << 40),
            password: Some(text("SCRAM-SHA-256$..")),
            member_of: vec![Membership {
                role: 20_002,
                is_admin: true,
                grantor: 10,
                ..Membership::default()
            }],
            settings: vec![(text("work_mem"), text("4MB"))],
            comment: Some(text("the first")),
        };
        let bytes = Object::from(role).encode();
        let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
        assert_eq!(hex, include_str!("../../../../../../tests/unit/catalog/role.hex").trim());
    }

    #[test]
    fn inheritance_gives_privileges_and_membership_allows_set_role() {
        let role = |oid: u32, attributes, of: &[u32]| {
            let member = |role: &u32| Membership {
                role: *role,
                is_admin: false,
                grantor: POSTGRES,
                ..Membership::default()
            };
            let member_of = of.iter().map(member).collect();
            let name = oid.to_string();
            (oid, Some(Role { oid, version: 1, name, attributes, member_of, ..Role::default() }))
        };
        let inherits = Attribute::Inherit as u8;
        // 4 is a member of 3, and 3 of 2. 2 is a member of 1, but does not inherit.
        let all = vec![
            role(20_001, inherits, &[]),
            role(20_002, 0, &[20_001]),
            role(20_003, inherits, &[20_002]),
            role(20_004, inherits, &[20_003, POSTGRES]),
        ];
        let catalog = CatalogSnapshot::default().with(1, all);
        let acts = |role, other| catalog.acts_for(role, other);
        assert!(acts(20_004, 20_002) && acts(20_004, POSTGRES) && acts(POSTGRES, 20_001));
        assert!(!acts(20_004, 20_001) && !acts(20_002, 20_001) && !acts(20_001, 20_002));
        assert!(catalog.may_become(20_004, 20_001) && !catalog.may_become(20_001, 20_004));
        assert!(!catalog.is_superuser(20_004), "that is not inherited");
    }
}
