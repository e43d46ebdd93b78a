//! Access control for an object: its owner and its granted privileges.
//!
//! Owners and superusers may do everything, and a role has the privileges of the roles that it
//! inherits from. Grants are stored and shown as in PostgreSQL.

use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_types::Right;

use super::{Attribute, POSTGRES};
use crate::catalog::descriptor::{counted, skip};
use crate::catalog::{CatalogSnapshot, NOBODYS, Table};

/// Whom everybody is.
pub const PUBLIC_ROLE: u32 = 0;
/// Whoever is a member of these reads, or writes, all rows.
const READS_ALL: u32 = 6181;
const WRITES_ALL: u32 = 6182;
/// Whoever owns the database is a member of it.
pub(super) const DATABASE_OWNER: u32 = 6171;

/// What somebody was granted by somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Who has it; 0 is everybody.
    pub grantee: u32,
    /// Who gave it.
    pub grantor: u32,
    /// The sum of its `Right`s.
    pub rights: u16,
    /// Of those that it may give to others.
    pub options: u16,
}

/// The owner of an object, and what others may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// Its OID.
    pub owner: u32,
    /// What was granted, the owner's part too; `None` until somebody has granted or revoked something.
    pub grants: Option<Vec<Grant>>,
}

impl Default for Access {
    fn default() -> Self {
        Self::of(POSTGRES)
    }
}

impl Access {
    /// That of something new.
    pub fn of(owner: u32) -> Self {
        Self { owner, grants: None }
    }

    /// That of a schema that every database has, as `initdb` leaves it.
    pub fn of_known_schema(name: &str) -> Self {
        let owner = if name == "public" { DATABASE_OWNER } else { POSTGRES };
        let grant = |grantee, rights| Grant { grantee, grantor: owner, rights, options: 0 };
        let grants = vec![grant(owner, Right::OF_SCHEMAS), grant(PUBLIC_ROLE, Right::Usage as u16)];
        Self { owner, grants: (name != "pg_toast").then_some(grants) }
    }

    /// What was granted, or what an owner has until then.
    pub fn grants(&self, all: u16) -> Vec<Grant> {
        let owners = Grant { grantee: self.owner, grantor: self.owner, rights: all, options: 0 };
        self.grants.clone().unwrap_or_else(|| vec![owners])
    }

    /// As PostgreSQL shows it: `grantee=rights/grantor`.
    pub fn shown(&self, catalog: &CatalogSnapshot) -> Option<Vec<String>> {
        let name = |oid: u32| match catalog.role_by_oid(oid) {
            Some(role) => phantom_types::quoted(&role.name),
            None if oid == PUBLIC_ROLE => String::new(),
            None => oid.to_string(),
        };
        let shown = |it: &Grant| {
            let letters = Right::letters(it.rights, it.options);
            format!("{}={letters}/{}", name(it.grantee), name(it.grantor))
        };
        Some(self.grants.as_ref()?.iter().map(shown).collect())
    }

    /// [owner, null | [[grantee, grantor, rights, options]..]]
    pub fn write(
        &self,
        out: &mut Encoder<&mut Vec<u8>>,
    ) -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        out.array(2)?.u32(self.owner)?;
        let Some(grants) = &self.grants else {
            out.null()?;
            return Ok(());
        };
        out.array(grants.len() as u64)?;
        for grant in grants {
            out.array(4)?.u32(grant.grantee)?.u32(grant.grantor)?;
            out.u16(grant.rights)?.u16(grant.options)?;
        }
        Ok(())
    }

    pub(in crate::catalog) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let owner = input.u32()?;
        let mut grants = None;
        if input.datatype()? == Type::Null {
            input.null()?;
        } else {
            let mut all = Vec::new();
            for _ in 0..counted(input)? {
                let fields = counted(input)?;
                let (grantee, grantor) = (input.u32()?, input.u32()?);
                let (rights, options) = (input.u16()?, input.u16()?);
                skip(input, fields, 4)?;
                all.push(Grant { grantee, grantor, rights, options });
            }
            grants = Some(all);
        }
        skip(input, fields, 2)?;
        Ok(Self { owner, grants })
    }
}

/// The sum of all rights that there are to a table or a sequence.
pub fn rights_to(table: &Table) -> u16 {
    if table.sequence.is_some() { Right::OF_SEQUENCES } else { Right::OF_TABLES }
}

impl CatalogSnapshot {
    /// What a role may do with an object, of all that can be done with one.
    pub fn rights_of(&self, role: u32, access: &Access, all: u16) -> u16 {
        if self.is_superuser(role) {
            return all;
        }
        let roles = self.memberships(role, |role| role.has(Attribute::Inherit));
        let is_its =
            |grant: &&Grant| grant.grantee == PUBLIC_ROLE || roles.contains(&grant.grantee);
        let mut held = access.grants(all).iter().filter(is_its).fold(0, |of, it| of | it.rights);
        if roles.contains(&READS_ALL) {
            held |= Right::Select as u16 | Right::Usage as u16;
        }
        if roles.contains(&WRITES_ALL) {
            let writes = [Right::Insert, Right::Update, Right::Delete, Right::Usage];
            held |= writes.into_iter().fold(0, |of, right| of | right as u16);
        }
        held & all
    }

    /// What of it a role may give to others.
    pub fn options_of(&self, role: u32, access: &Access, all: u16) -> u16 {
        if self.acts_for(role, access.owner) {
            return all;
        }
        let roles = self.memberships(role, |role| role.has(Attribute::Inherit));
        let grants = access.grants(all);
        let own = grants.iter().filter(|grant| roles.contains(&grant.grantee));
        own.fold(0, |of, it| of | it.options)
    }

    /// What a role owns or was granted something of, in the words of whoever may not drop it therefore.
    pub fn held_by(&self, role: u32) -> Vec<String> {
        let how = |access: &Access| match &access.grants {
            _ if access.owner == role => Some("owner of"),
            Some(grants) if grants.iter().any(|it| it.grantee == role) => Some("privileges for"),
            _ => None,
        };
        let schemas = self.schemas().filter_map(|(oid, name)| {
            Some((oid, format!("{} schema {name}", how(&self.access_of_schema(name))?)))
        });
        let tables = self.tables().filter_map(|table| {
            let kind = table.kind();
            let schema = if table.schema == "public" { "" } else { &*table.schema };
            let dot = if schema.is_empty() { "" } else { "." };
            let name = &table.name;
            Some((table.oid, format!("{} {kind} {schema}{dot}{name}", how(&table.access)?)))
        });
        let types = self.enumerations().filter_map(|of| {
            let schema = if of.schema == "public" { "" } else { &*of.schema };
            let dot = if schema.is_empty() { "" } else { "." };
            Some((of.oid, format!("{} type {schema}{dot}{}", how(&of.access)?, of.name)))
        });
        let databases = self
            .databases()
            .filter_map(|it| Some((it.oid, format!("{} database {}", how(&it.access)?, it.name))));
        let objects = schemas.chain(tables).chain(types).chain(databases);
        let mut all: Vec<(u32, String)> = objects.collect();
        all.sort_unstable();
        all.into_iter().map(|(_, shown)| shown).collect()
    }

    /// Who may do what with a table. What the system shows everybody reads, but for passwords.
    pub fn access_of(&self, table: &Table) -> Access {
        let is_shown =
            table.colocation == NOBODYS && !matches!(&*table.name, "pg_authid" | "pg_shadow");
        let reads = Grant {
            grantee: PUBLIC_ROLE,
            grantor: POSTGRES,
            rights: Right::Select as u16,
            options: 0,
        };
        let grants = is_shown.then(|| vec![reads]);
        if is_shown { Access { owner: POSTGRES, grants } } else { table.access.clone() }
    }

    /// Who may do what with a schema.
    pub fn access_of_schema(&self, name: &str) -> Access {
        let said = self.namespace(name).and_then(|it| it.access.clone());
        said.unwrap_or_else(|| Access::of_known_schema(name))
    }
}
