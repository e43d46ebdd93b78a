//! System catalogs of schemas, databases, roles and access methods.

use phantom_base::Result;
use phantom_catalog::system::numbers::{
    AUTHIDS, BTREE, CONSTRAINTS, HEAP, HNSW, IVFFLAT, ROUTINES, SCHEMAS as NAMESPACES, TYPES,
};
use phantom_catalog::system::rows::{Cell, Rows, texts};
use phantom_catalog::{Attribute, CatalogSnapshot, InvertedKind, Membership, Role};
use phantom_types::SCHEMAS;

use super::selection::Selection;

/// The comment that PostgreSQL's `initdb` puts on the schema `public`.
const OF_PUBLIC: &str = "standard public schema";

/// A schema's comment.
pub fn comment_of_schema<'c>(catalog: &'c CatalogSnapshot, name: &str) -> Option<&'c str> {
    match catalog.namespace(name) {
        Some(specified) => specified.comment.as_deref(),
        None => (name == "public").then_some(OF_PUBLIC),
    }
}

pub fn pg_description(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let comments = catalog.tables().flat_map(|table| &table.comments);
    let comments = comments
        .map(|comment| ((comment.class, comment.oid), comment.column, comment.text.as_str()));
    let schemas = catalog
        .schemas()
        .filter_map(|(oid, name)| Some(((NAMESPACES, oid), 0, comment_of_schema(catalog, name)?)));
    let types =
        catalog.user_types().filter_map(|of| Some(((TYPES, of.oid), 0, of.comment.as_deref()?)));
    let routines = catalog
        .all_routines()
        .filter_map(|routine| Some(((ROUTINES, routine.oid), 0, routine.comment.as_deref()?)));
    let collations =
        catalog.database().collations.iter().filter(|collation| !collation.comment.is_empty());
    let collations = collations
        .map(|created| ((COLLATIONS, created.collation.oid()), 0, created.comment.as_str()));
    let checks = catalog.user_types().flat_map(|ty| &ty.checks);
    let checks =
        checks.filter_map(|check| Some(((CONSTRAINTS, check.oid), 0, check.comment.as_deref()?)));
    for ((class, oid), column, text) in
        comments.chain(checks).chain(schemas).chain(types).chain(routines).chain(collations)
    {
        rows.add(&[
            ("objoid", oid.into()),
            ("classoid", class.into()),
            ("objsubid", column.into()),
            ("description", text.into()),
        ])?;
    }
    Ok(())
}

/// The privileges that `initdb` grants.
pub fn pg_init_privs(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let schemas =
        SCHEMAS.iter().filter(|(_, name)| matches!(*name, "pg_catalog" | "information_schema"));
    for (oid, _) in schemas {
        rows.add(&[
            ("objoid", (*oid).into()),
            ("classoid", 2615.into()),
            ("objsubid", 0.into()),
            ("privtype", "i".into()),
            ("initprivs", Cell::Texts(["postgres=UC/postgres", "=U/postgres"].into())),
        ])?;
    }
    Ok(())
}

pub fn pg_namespace(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    catalog.schemas().try_for_each(|(oid, name)| {
        let access = catalog.access_of_schema(name);
        let rights = access.shown(catalog);
        rows.add(&[
            ("oid", oid.into()),
            ("nspname", name.into()),
            ("nspowner", access.owner.into()),
            ("nspacl", rights.as_deref().map_or(Cell::Null, texts)),
        ])
    })
}

pub fn pg_database(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    catalog.databases().try_for_each(|database| {
        let rights = database.access.shown(catalog);
        let locale = database.collation.locale();
        rows.add(&[
            ("oid", database.oid.into()),
            ("datname", (&database.name).into()),
            ("datdba", database.access.owner.into()),
            ("datistemplate", database.is_template.into()),
            ("datallowconn", database.allows_connections.into()),
            ("datlocprovider", locale.map_or("c", |locale| locale.provider).into()),
            ("datcollate", locale.map_or("C", |locale| locale.collate).into()),
            ("datctype", locale.map_or("C.UTF-8", |locale| locale.ctype).into()),
            (
                "daticulocale",
                locale
                    .filter(|locale| locale.provider == "i")
                    .map(|locale| locale.icu_locale)
                    .into(),
            ),
            (
                "datcollversion",
                database.collation.collator().map(|_| phantom_text::collator::VERSION).into(),
            ),
            ("datacl", rights.as_deref().map_or(Cell::Null, texts)),
        ])
    })
}

/// Each role attribute, with its column in `pg_authid`.
const ATTRIBUTES: [(Attribute, &str); 7] = [
    (Attribute::Superuser, "rolsuper"),
    (Attribute::Inherit, "rolinherit"),
    (Attribute::CreateRole, "rolcreaterole"),
    (Attribute::CreateDb, "rolcreatedb"),
    (Attribute::Login, "rolcanlogin"),
    (Attribute::Replication, "rolreplication"),
    (Attribute::BypassRls, "rolbypassrls"),
];

/// A role's default settings, as `name=value` strings.
fn settings_of(role: &Role) -> Vec<String> {
    role.settings.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

fn config(settings: &[String]) -> Cell<'_> {
    if settings.is_empty() { Cell::Null } else { texts(settings) }
}

/// Only superusers may read the stored passwords.
pub fn pg_authid(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    // PostgreSQL 15 lacks `pg_maintain`, so it is listed only while it has a member.
    let maintain = phantom_catalog::Role::MAINTAIN;
    let has_member = catalog
        .roles()
        .flat_map(|role| &role.member_of)
        .any(|membership| membership.role == maintain);
    catalog.roles().filter(|role| role.oid != maintain || has_member).try_for_each(|role| {
        let mut values = vec![("oid", role.oid.into()), ("rolname", (&role.name).into())];
        values.extend(ATTRIBUTES.map(|(attribute, column)| (column, role.has(attribute).into())));
        values.push(("rolconnlimit", role.connection_limit.into()));
        values.push(("rolpassword", role.password.as_deref().into()));
        values.push(("rolvaliduntil", role.valid_until.into()));
        rows.add(&values)
    })
}

pub fn pg_auth_members(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for member in catalog.roles() {
        for Membership { role, is_admin, grantor, .. } in &member.member_of {
            rows.add(&[
                ("roleid", (*role).into()),
                ("member", member.oid.into()),
                ("grantor", (*grantor).into()),
                ("admin_option", (*is_admin).into()),
            ])?;
        }
    }
    Ok(())
}

pub fn pg_db_role_setting(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for role in catalog.roles().filter(|role| !role.settings.is_empty()) {
        let settings = settings_of(role);
        let config = ("setconfig", config(&settings));
        rows.add(&[("setdatabase", 0.into()), ("setrole", role.oid.into()), config])?;
    }
    for database in catalog.databases() {
        let mut by_role: phantom_base::Map<u32, Vec<String>> = phantom_base::Map::new();
        for (role, name, value) in &database.settings {
            by_role.entry(*role).or_default().push(format!("{name}={value}"));
        }
        for (role, settings) in by_role
            .into_iter()
            .filter(|(role, _)| *role == 0 || catalog.role_by_oid(*role).is_some())
        {
            rows.add(&[
                ("setdatabase", database.oid.into()),
                ("setrole", role.into()),
                ("setconfig", config(&settings)),
            ])?;
        }
    }
    Ok(())
}

pub fn pg_default_acl(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    catalog
        .database()
        .default_access
        .iter()
        .filter(|default| default.described(catalog).is_some())
        .try_for_each(|default| {
            rows.add(&[
                ("oid", default.oid.into()),
                ("defaclrole", default.access.owner.into()),
                ("defaclnamespace", default.schema.into()),
                ("defaclobjtype", (&default.kind).into()),
                ("defaclacl", texts(&default.access.shown(catalog).unwrap_or_default())),
            ])
        })
}

/// The OID of `pg_database`.
pub(super) const DATABASES: u32 = 1262;

pub fn pg_shdescription(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let roles = catalog.roles().map(|role| (AUTHIDS, role.oid, &role.comment));
    for (class, oid, comment) in roles
        .chain(catalog.databases().map(|database| (DATABASES, database.oid, &database.comment)))
    {
        let Some(comment) = comment else { continue };
        rows.add(&[
            ("objoid", oid.into()),
            ("classoid", class.into()),
            ("description", comment.into()),
        ])?;
    }
    Ok(())
}

/// The access methods of tables and indexes.
pub fn pg_am(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let kinds = [
        (HEAP, "heap", "heap_tableam_handler", "t"),
        (BTREE, "btree", "bthandler", "i"),
        (HNSW, "hnsw", "hnswhandler", "i"),
        (IVFFLAT, "ivfflat", "ivfflathandler", "i"),
    ];
    let handlers = ["ginhandler", "gisthandler", "hashhandler", "brinhandler", "blhandler"];
    let handlers = InvertedKind::all_in(catalog).zip(handlers);
    let inverted = handlers.map(|(kind, handler)| (kind.oid(), kind.name(), handler, "i"));
    kinds.into_iter().chain(inverted).try_for_each(|(oid, name, handler, kind)| {
        rows.add(&[
            ("oid", oid.into()),
            ("amname", name.into()),
            ("amhandler", super::functions::oid_of(handler).into()),
            ("amtype", kind.into()),
        ])
    })
}

pub fn pg_tablespace(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    rows.add(&[("oid", Cell::Number(1663)), ("spcname", "pg_default".into())])
}

/// The OID of `pg_collation`.
pub(super) const COLLATIONS: u32 = 3456;
