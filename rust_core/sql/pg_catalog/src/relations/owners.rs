//! `pg_shdepend`: the dependencies on roles of all databases, and of the objects in the current one.

use phantom_base::{Result, Set};
use phantom_catalog::system::numbers::{AUTHIDS, CLASSES, POLICIES, ROUTINES, SCHEMAS, TYPES};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{Access, CatalogSnapshot, StatisticsObject};
use phantom_statement::schema::EXTENSIONS;
use phantom_types::FIRST_USER_OID;

use super::extensions;

/// The OID of `pg_database`.
const DATABASES: u32 = 1262;
/// The OID of `pg_default_acl`.
const DEFAULT_PRIVILEGES: u32 = 826;

/// An object's owner, and the other roles that its grants mention, each with its `deptype`.
fn roles_of(access: &Access) -> Set<(u32, &'static str)> {
    let mentioned = access.all_grants().flat_map(|grant| [grant.grantee, grant.grantor]);
    let others = mentioned.filter(|role| *role != access.owner).map(|role| (role, "a"));
    others.chain([(access.owner, "o")]).collect()
}

pub fn pg_shdepend(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let current = catalog.database();
    let mut add = |class: u32, oid: u32, roles: Set<(u32, &str)>| {
        // Built-in roles cannot be dropped, so nothing is recorded for them.
        roles.into_iter().filter(|(role, _)| *role >= FIRST_USER_OID).try_for_each(
            |(role, kind)| {
                rows.add(&[
                    ("dbid", if class == DATABASES { 0 } else { current.oid }.into()),
                    ("classid", class.into()),
                    ("objid", oid.into()),
                    ("objsubid", 0.into()),
                    ("refclassid", AUTHIDS.into()),
                    ("refobjid", role.into()),
                    ("deptype", kind.into()),
                ])
            },
        )
    };

    for database in catalog.databases() {
        add(DATABASES, database.oid, roles_of(&database.access))?;
    }
    for default in
        current.default_access.iter().filter(|default| default.described(catalog).is_some())
    {
        add(DEFAULT_PRIVILEGES, default.oid, roles_of(&default.access))?;
    }
    for collation in &current.collations {
        add(
            super::cluster::COLLATIONS,
            collation.collation.oid(),
            roles_of(&Access::of(collation.owner)),
        )?;
    }
    for publication in &current.publications {
        add(
            super::publications::RELATION,
            publication.oid,
            roles_of(&Access::of(publication.owner)),
        )?;
    }
    for (oid, name) in catalog.schemas() {
        let is_extension = EXTENSIONS.iter().any(|extension| extension.marker == name);
        let class = if is_extension { extensions::RELATION } else { SCHEMAS };
        add(class, oid, roles_of(&catalog.access_of_schema(name)))?;
    }
    for table in catalog.tables() {
        add(CLASSES, table.oid, roles_of(&table.access))?;
        for object in &table.statistics {
            add(StatisticsObject::CLASS, object.oid, roles_of(&Access::of(object.owner)))?;
        }
        for policy in &table.security.policies {
            add(POLICIES, policy.oid, policy.roles.iter().map(|role| (*role, "r")).collect())?;
        }
    }
    for ty in catalog.user_types() {
        add(TYPES, ty.oid, roles_of(&ty.access))?;
    }
    catalog
        .all_routines()
        .try_for_each(|routine| add(ROUTINES, routine.oid, roles_of(&routine.access)))
}
