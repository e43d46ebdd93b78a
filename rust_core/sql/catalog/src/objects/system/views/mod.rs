//! The system views that are written in SQL.
//!
//! Their descriptors are needed where there is no parser, so each statement has a fixed form:
//!
//! ```sql
//! CREATE VIEW pg_catalog.pg_group WITH (oid = 12010) AS
//! SELECT r.rolname::name AS groname, r.oid::oid AS grosysid
//! FROM pg_roles r;
//! ```
//!
//! Each column ends in `::type AS name`, and the FROM after them begins a line. A view that only filters
//! an earlier one of its schema may instead begin with `SELECT * FROM`.

const FILES: &[&str] = &[
    include_str!("constraints.sql"),
    include_str!("dependencies.sql"),
    include_str!("pg_catalog.sql"),
    include_str!("privileges.sql"),
    include_str!("routines.sql"),
    include_str!("shared.sql"),
    include_str!("tables.sql"),
    include_str!("types.sql"),
    include_str!("usage.sql"),
];

/// One CREATE VIEW statement.
pub(super) struct Definition {
    pub schema: &'static str,
    pub name: &'static str,
    pub oid: u32,
    pub query: &'static str,
}

pub(super) fn all() -> impl Iterator<Item = Definition> {
    let statements = FILES.iter().flat_map(|file| file.split("\nCREATE VIEW ").skip(1));
    statements.map(|text| {
        Definition::parse(text).unwrap_or_else(|| panic!("malformed system view {text}"))
    })
}

impl Definition {
    fn parse(text: &'static str) -> Option<Self> {
        let (name, rest) = text.split_once(" WITH (oid = ")?;
        let (schema, name) = name.split_once('.')?;
        let (oid, rest) = rest.split_once(") AS\n")?;
        let (query, _) = rest.split_once(";\n")?;
        Some(Self { schema, name, oid: oid.parse().ok()?, query })
    }

    /// The relation whose columns it selects with `*`.
    pub fn filtered_relation(&self) -> Option<&'static str> {
        self.query.strip_prefix("SELECT * FROM ")?.split_whitespace().next()
    }

    /// The names and types in its select list.
    pub fn columns(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let list = self.query.split_once("\nFROM ").map_or(self.query, |(list, _)| list);
        list.split("::").skip(1).filter_map(|after_cast| {
            let (ty, rest) = after_cast.split_once(' ')?;
            Some((rest.strip_prefix("AS ")?.split(',').next()?, ty))
        })
    }
}
