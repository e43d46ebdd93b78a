//! Row security: the policies in a table's descriptor, and the roles that they restrict.

use minicbor::{Decode, Encode};
use phantom_base::cbor::never_omitted;

use super::{Access, Attribute, CatalogSnapshot, Formula, PUBLIC_ROLE, Table, View};

/// The row security of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RowSecurity {
    /// ENABLE ROW LEVEL SECURITY.
    #[n(0)]
    pub is_enabled: bool,
    /// FORCE ROW LEVEL SECURITY: the policies also restrict the owner.
    #[n(1)]
    pub is_forced: bool,
    /// The policies, sorted by name.
    #[n(2)]
    pub policies: Vec<Policy>,
}

/// A policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Policy {
    /// Its OID; never reused.
    #[n(0)]
    pub oid: u32,
    /// Its name, which no other policy of the table has.
    #[n(1)]
    pub name: String,
    /// The command that it applies to, as in `pg_policy.polcmd`; `*` is all.
    #[n(2)]
    pub command: String,
    /// Whether it admits rows. Otherwise it is restrictive, and only excludes rows.
    #[n(3)]
    pub is_permissive: bool,
    /// The roles that it applies to; 0 is PUBLIC.
    #[n(4)]
    pub roles: Vec<u32>,
    /// USING: the condition on existing rows.
    #[n(5)]
    pub using: Option<PolicyCondition>,
    /// WITH CHECK: the condition on new rows.
    #[cbor(n(6), with = "never_omitted", has_nil)]
    pub check: Option<PolicyCondition>,
}

/// A condition of a policy. It may read other tables, so it is stored like a view.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyCondition {
    /// `SELECT FROM table WHERE condition`.
    #[n(0)]
    pub query: View,
    /// The condition as PostgreSQL prints it, unless it has a subquery.
    #[cbor(n(1), with = "never_omitted", has_nil)]
    pub shown: Option<Formula>,
}

impl PolicyCondition {
    /// The condition as a view that has the OID of its table, and reads other tables as `role`.
    pub fn as_view(&self, table: &Table, role: u32) -> Table {
        Table {
            oid: table.oid,
            view: Some(self.query.clone()),
            access: Access::of(role),
            ..Table::default()
        }
    }
}

impl Policy {
    /// The `command` of a policy FOR SELECT.
    pub const SELECT: &str = "r";
    /// FOR INSERT.
    pub const INSERT: &str = "a";
    /// FOR UPDATE.
    pub const UPDATE: &str = "w";
    /// FOR DELETE.
    pub const DELETE: &str = "d";
    /// Each `command` with its keyword.
    pub const COMMANDS: [(&str, &str); 5] = [
        ("*", "ALL"),
        (Self::SELECT, "SELECT"),
        (Self::INSERT, "INSERT"),
        (Self::UPDATE, "UPDATE"),
        (Self::DELETE, "DELETE"),
    ];

    /// Whether it applies to a command of a role.
    pub fn applies(&self, command: &str, role: u32, catalog: &CatalogSnapshot) -> bool {
        [command, "*"].contains(&&*self.command)
            && self
                .roles
                .iter()
                .any(|grantee| *grantee == PUBLIC_ROLE || catalog.acts_for(role, *grantee))
    }

    /// The queries of its conditions.
    pub fn queries(&self) -> impl Iterator<Item = &View> {
        self.using.iter().chain(&self.check).map(|condition| &condition.query)
    }
}

impl RowSecurity {
    /// Whether it differs from that of a new table.
    pub fn is_used(&self) -> bool {
        *self != Self::default()
    }
}

impl CatalogSnapshot {
    /// Whether the policies of a table apply to a role.
    pub fn is_restricted(&self, table: &Table, role: u32) -> bool {
        table.security.is_enabled
            && !self.role_by_oid(role).is_some_and(|role| {
                role.has(Attribute::Superuser) || role.has(Attribute::BypassRls)
            })
            && (table.security.is_forced || !self.acts_for(role, table.access.owner))
    }
}
