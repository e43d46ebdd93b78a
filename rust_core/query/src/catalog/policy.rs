//! Row security: the policies in a table's descriptor, and the roles that they restrict.

use std::convert::Infallible;

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};

use super::descriptor::{counted, optional, skip};
use super::{Access, Attribute, CatalogSnapshot, Formula, PUBLIC_ROLE, Table, View};

type Written = Result<(), minicbor::encode::Error<Infallible>>;

/// The row security of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowSecurity {
    /// ENABLE ROW LEVEL SECURITY.
    pub is_enabled: bool,
    /// FORCE ROW LEVEL SECURITY: the policies also restrict the owner.
    pub is_forced: bool,
    /// The policies, sorted by name.
    pub policies: Vec<Policy>,
}

/// A policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Its OID; never reused.
    pub oid: u32,
    /// Its name, which no other policy of the table has.
    pub name: String,
    /// The command that it applies to, as in `pg_policy.polcmd`; `*` is all.
    pub command: String,
    /// Whether it admits rows. Otherwise it is restrictive, and only excludes rows.
    pub is_permissive: bool,
    /// The roles that it applies to; 0 is PUBLIC.
    pub roles: Vec<u32>,
    /// USING: the condition on existing rows.
    pub using: Option<PolicyCondition>,
    /// WITH CHECK: the condition on new rows.
    pub check: Option<PolicyCondition>,
}

/// A condition of a policy. It may read other tables, so it is stored like a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyCondition {
    /// `SELECT FROM table WHERE condition`.
    pub query: View,
    /// The condition as PostgreSQL prints it, unless it has a subquery.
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

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let condition = Self { query: View::read(input)?, shown: input.decode()? };
        skip(input, fields, 2).map(|()| condition)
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
            && self.roles.iter().any(|it| *it == PUBLIC_ROLE || catalog.acts_for(role, *it))
    }

    /// The queries of its conditions.
    pub fn queries(&self) -> impl Iterator<Item = &View> {
        self.using.iter().chain(&self.check).map(|it| &it.query)
    }

    /// Writes [oid, name, command, permissive, roles, using, check]. A condition is null or [query, formula].
    ///
    /// # Errors
    /// None: a `Vec` takes every write.
    pub fn write(&self, out: &mut Encoder<&mut Vec<u8>>) -> Written {
        out.array(7)?.u32(self.oid)?.str(&self.name)?.str(&self.command)?;
        out.bool(self.is_permissive)?.encode(&self.roles)?;
        for condition in [&self.using, &self.check] {
            if let Some(PolicyCondition { query, shown }) = condition {
                query.write(out.array(2)?)?;
                out.encode(shown)?;
            } else {
                out.null()?;
            }
        }
        Ok(())
    }

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let policy = Self {
            oid: input.u32()?,
            name: input.decode()?,
            command: input.decode()?,
            is_permissive: input.bool()?,
            roles: input.decode()?,
            using: optional(input, PolicyCondition::read)?,
            check: optional(input, PolicyCondition::read)?,
        };
        skip(input, fields, 7).map(|()| policy)
    }
}

impl RowSecurity {
    /// Whether it differs from that of a new table.
    pub fn is_used(&self) -> bool {
        *self != Self::default()
    }

    pub(super) fn write(&self, out: &mut Encoder<&mut Vec<u8>>) -> Written {
        out.array(3)?
            .bool(self.is_enabled)?
            .bool(self.is_forced)?
            .array(self.policies.len() as u64)?;
        self.policies.iter().try_for_each(|policy| policy.write(out))
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let (fields, is_enabled, is_forced) = (counted(input)?, input.bool()?, input.bool()?);
        let policies =
            (0..counted(input)?).map(|_| Policy::read(input)).collect::<Result<_, _>>()?;
        skip(input, fields, 3).map(|()| Self { is_enabled, is_forced, policies })
    }
}

impl CatalogSnapshot {
    /// Whether the policies of a table apply to a role.
    pub fn is_restricted(&self, table: &Table, role: u32) -> bool {
        table.security.is_enabled
            && !self
                .role_by_oid(role)
                .is_some_and(|it| it.has(Attribute::Superuser) || it.has(Attribute::BypassRls))
            && (table.security.is_forced || !self.acts_for(role, table.access.owner))
    }
}
