//! Catalog objects of every kind.
//!
//! Each is a row of one relation, in CBOR that starts with the same fields: format, OID, version,
//! storage id, colocation set, kind, schema, name.
//!
//! An object has a *schema key* that holds its version, and names that are unique in its schema.
//! The names of schemas live in the schema whose name is empty.

use phantom_base::{Error, cbor, sqlstate};

use super::codec::{Header, read_kind};
use super::descriptor::Table;
use super::namespace::{CATALOG_SET, Namespace};
use super::roles::Role;
use super::roles::database::Database;
use super::routine::Routine;
use super::user_type::UserType;

/// The kind tag of a schema. Tables and sequences have the lower tags.
const NAMESPACE: u8 = 3;
/// The kind tag of a role.
const ROLE: u8 = 8;
/// The kind tag of an enum type.
const ENUMERATION: u8 = 9;
/// The kind tag of a database.
const DATABASE: u8 = 10;
/// The kind tag of a function or procedure.
const ROUTINE: u8 = 11;
/// The kind tag of a domain.
const DOMAIN: u8 = 12;
/// The kind tag of a composite type.
const COMPOSITE: u8 = 13;

/// A catalog object.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most are tables")]
pub enum Object {
    /// A table, or a sequence.
    Table(Table),
    /// A schema.
    Namespace(Namespace),
    /// A role.
    Role(Role),
    /// A type that a user has defined.
    UserType(UserType),
    /// A database.
    Database(Database),
    /// A function or a procedure.
    Routine(Routine),
}

impl From<Table> for Object {
    fn from(table: Table) -> Self {
        Self::Table(table)
    }
}

impl From<Namespace> for Object {
    fn from(namespace: Namespace) -> Self {
        Self::Namespace(namespace)
    }
}

impl From<Role> for Object {
    fn from(role: Role) -> Self {
        Self::Role(role)
    }
}

impl From<UserType> for Object {
    fn from(user_type: UserType) -> Self {
        Self::UserType(user_type)
    }
}

impl From<Database> for Object {
    fn from(database: Database) -> Self {
        Self::Database(database)
    }
}

impl From<Routine> for Object {
    fn from(routine: Routine) -> Self {
        Self::Routine(routine)
    }
}

impl Object {
    /// Its OID; never reused.
    pub fn oid(&self) -> u32 {
        match self {
            Self::Table(table) => table.oid,
            Self::Namespace(namespace) => namespace.oid,
            Self::Role(role) => role.oid,
            Self::UserType(of) => of.oid,
            Self::Database(database) => database.oid,
            Self::Routine(routine) => routine.oid,
        }
    }

    /// Its version, which each change increments.
    pub fn version(&self) -> u32 {
        match self {
            Self::Table(table) => table.version,
            Self::Namespace(namespace) => namespace.version,
            Self::Role(role) => role.version,
            Self::UserType(of) => of.version,
            Self::Database(database) => database.version,
            Self::Routine(routine) => routine.version,
        }
    }

    /// The colocation set whose group has its schema key.
    pub fn colocation(&self) -> u32 {
        match self {
            Self::Table(table) => table.colocation,
            _ => CATALOG_SET,
        }
    }

    /// The table, if it is one.
    pub fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            _ => None,
        }
    }

    /// The schema that it is in, if it is in one.
    pub fn schema(&self) -> Option<&str> {
        match self {
            Self::Table(table) => Some(&table.schema),
            Self::UserType(of) => Some(&of.schema),
            Self::Routine(routine) => Some(&routine.schema),
            Self::Namespace(_) | Self::Role(_) | Self::Database(_) => None,
        }
    }

    /// The qualified names that it occupies. Those of a table include the names of its indexes.
    pub fn names(&self) -> Vec<(String, String)> {
        match self {
            Self::Table(table) => {
                let indexes = table.indexes.iter().map(|index| &index.name);
                let names = [&table.name].into_iter().chain(indexes);
                let statistics = table.statistics.iter().map(|object| object.stored_name(table));
                names.map(|name| (table.schema.clone(), name.clone())).chain(statistics).collect()
            }
            Self::Namespace(namespace) => vec![(String::new(), namespace.name.clone())],
            Self::Role(role) => vec![(Role::SCHEMA.to_owned(), role.name.clone())],
            Self::UserType(of) => vec![(UserType::names_of(&of.schema), of.name.clone())],
            Self::Database(database) => vec![(Database::SCHEMA.to_owned(), database.name.clone())],
            Self::Routine(routine) => {
                vec![(Routine::names_of(&routine.schema), routine.unique_name())]
            }
        }
    }

    /// The roles that it names as owners, as grantees or in policies.
    pub fn roles(&self) -> phantom_base::Set<u32> {
        let accesses: Vec<&super::Access> = match self {
            Self::Table(table) => vec![&table.access],
            Self::UserType(ty) => vec![&ty.access],
            Self::Routine(routine) => vec![&routine.access],
            Self::Namespace(schema) => schema.access.iter().collect(),
            Self::Database(database) => database
                .default_access
                .iter()
                .map(|object| &object.access)
                .chain([&database.access])
                .collect(),
            Self::Role(_) => Vec::new(),
        };

        let mut roles = phantom_base::Set::new();
        for access in accesses {
            roles.insert(access.owner);
            roles.extend(access.all_grants().map(|grant| grant.grantee));
        }
        if let Self::Table(table) = self {
            roles.extend(table.security.policies.iter().flat_map(|policy| &policy.roles).copied());
            roles.extend(table.statistics.iter().map(|object| object.owner));
        }
        if let Self::Database(database) = self {
            roles.extend(database.publications.iter().map(|publication| publication.owner));
            roles.extend(database.collations.iter().map(|collation| collation.owner));
        }
        roles
    }

    /// Its CBOR form.
    pub fn encode(&self) -> Vec<u8> {
        let header = |kind, schema, name| Header {
            format: 1,
            oid: self.oid(),
            version: self.version(),
            storage_id: 0,
            colocation: CATALOG_SET,
            kind,
            schema,
            name,
        };
        let (header, encoded) = match self {
            Self::Table(table) => return table.encode(),
            Self::Namespace(schema) => (header(NAMESPACE, "", &schema.name), cbor::encode(schema)),
            Self::Role(role) => (header(ROLE, Role::SCHEMA, &role.name), cbor::encode(role)),
            Self::Database(database) => {
                (header(DATABASE, "", &database.name), cbor::encode(database))
            }
            Self::Routine(routine) => {
                (header(ROUTINE, &routine.schema, &routine.name), cbor::encode(routine))
            }
            Self::UserType(user_type) => {
                let kind = match user_type.base() {
                    Some(_) => DOMAIN,
                    None if user_type.ty().is_enum() => ENUMERATION,
                    None => COMPOSITE,
                };
                let header = header(kind, &user_type.schema, &user_type.name);
                return header.over(&cbor::encode(user_type), user_type.stored_fields());
            }
        };
        header.over(&encoded, u64::MAX)
    }

    /// Reads the CBOR form.
    ///
    /// # Errors
    /// `0A000` for a newer format, `XX001` for bytes that are not a descriptor.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let read = match read_kind(bytes) {
            Ok(NAMESPACE) => cbor::decode(bytes).map(Self::Namespace),
            Ok(ROLE) => cbor::decode(bytes).map(Self::Role),
            Ok(ENUMERATION | DOMAIN | COMPOSITE) => UserType::read(bytes).map(Self::UserType),
            Ok(DATABASE) => cbor::decode(bytes).map(Self::Database),
            Ok(ROUTINE) => cbor::decode(bytes).map(Self::Routine),
            _ => return Table::decode(bytes).map(Self::Table),
        };
        read.map_err(|error| {
            let message = format!("descriptor does not decode: {error}");
            Error::new(sqlstate::DATA_CORRUPTED, message)
        })
    }
}

#[cfg(test)]
mod tests {
    use phantom_types::Label;

    use super::*;
    use crate::objects::descriptor::tests::flights;
    use crate::objects::{Access, Membership};

    #[test]
    fn each_kind_comes_back_and_cut_ones_are_refused() {
        let name = "sales".to_owned();
        let comment = Some("what is sold".to_owned());
        let namespace = Namespace {
            oid: 16_500,
            version: 3,
            name,
            comment,
            is_dropped: false,
            access: None,
            database: None,
            home: Some(7),
        };
        let access = Some(Access::of(20_000));
        let silent =
            Namespace { comment: None, is_dropped: true, access, home: None, ..namespace.clone() };
        let membership =
            Membership { role: 10, is_admin: true, grantor: 10, ..Membership::default() };
        let text = |text: &str| Some(text.to_owned());
        let role = Role {
            oid: 16_600,
            version: 1,
            name: "ada".to_owned(),
            attributes: 18,
            connection_limit: -1,
            valid_until: Some(i64::MAX),
            password: text("SCRAM-SHA-256$.."),
            member_of: vec![membership, Membership { is_admin: false, ..membership }],
            settings: vec![("work_mem".to_owned(), "4MB".to_owned())],
            comment: text("hers"),
        };
        let plain = Role { valid_until: None, password: None, comment: None, ..role.clone() };
        let label = |oid, position| Label { oid, position, text: format!("label {oid}") };
        let mood = UserType {
            oid: 16_702,
            version: 1,
            schema: "public".to_owned(),
            name: "mood".to_owned(),
            labels: vec![label(16_704, 7), label(16_705, 9)].into(),
            ..UserType::default()
        };
        let (name, access) = ("shop".to_owned(), Access::of(20_000));
        let shop = Database {
            oid: 16_800,
            version: 2,
            name,
            comment: text("all"),
            home: Some(8),
            first_home: Some(9),
            access,
            ..Database::clone(Database::first())
        };
        let objects = [flights().into(), Object::from(namespace), silent.into(), mood.into()];
        let of_cluster = [Object::from(role), plain.into(), shop.into()];
        for object in objects.into_iter().chain(of_cluster) {
            let bytes = object.encode();
            assert!((0..bytes.len()).all(|end| Object::decode(&bytes[..end]).is_err()));
            assert_eq!(Object::decode(&bytes), Ok(object));
        }
    }
}
