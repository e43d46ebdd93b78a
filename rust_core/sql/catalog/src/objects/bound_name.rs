//! The objects that a RETURN or BEGIN ATOMIC body names.
//!
//! Each stored statement of such a body begins with a comment that lists them, as `OID.PART.HASH` and the mark of a
//! `Kind`.

use std::fmt::Write as _;

use phantom_types::codec::key::hash_encoded;

use super::{CatalogSnapshot, Table, UserType};
use phantom_types::FIRST_USER_OID;

const OPENING: &str = "/* names ";
const CLOSING: &str = " */ ";
/// The hash of a column that must not exist.
const ABSENT: u64 = 0;

/// The condition under which a name keeps its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// A relation, type or routine (part 0) has the name, or else its column, attribute or label does.
    Kept,
    /// A column has the name. It can be neither dropped nor given another type.
    Used,
    /// No other column has the name.
    Reserved,
    /// An index of the table has the name and the keys. Its OID would not outlast a rebuild.
    Index,
    /// A schema or a role has the name.
    Global,
}

const MARKS: [(Kind, char); 4] =
    [(Kind::Used, '!'), (Kind::Reserved, '?'), (Kind::Index, 'i'), (Kind::Global, 'g')];

/// An object or a part of one, with the name that it had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BoundName {
    oid: u32,
    /// The number of a column or attribute, or the position of a label; 0 for the object itself.
    part: u32,
    hash: u64,
    kind: Kind,
}

impl BoundName {
    fn new(oid: u32, part: u32, name: &str, kind: Kind) -> Self {
        Self { oid, part, hash: hash_encoded(name.as_bytes()), kind }
    }

    /// The current name of a relation, index, type or routine.
    pub fn object(catalog: &CatalogSnapshot, oid: u32) -> Option<Self> {
        let table = catalog.table_by_oid(oid).map(|table| (&table.schema, &table.name));
        let found = table
            .or_else(|| catalog.user_type_by_oid(oid).map(|ty| (&ty.schema, &ty.name)))
            .or_else(|| catalog.routine(oid).map(|routine| (&routine.schema, &routine.name)));
        if let Some((schema, name)) = found {
            return Some(Self::new(oid, 0, &format!("{schema}.{name}"), Kind::Kept));
        }
        let (schema, name) = catalog.relation_name(oid)?;
        Some(Self::index(catalog.holder(&schema, &name)?, &name))
    }

    /// The current name of a schema or a role.
    pub fn global(catalog: &CatalogSnapshot, oid: u32) -> Option<Self> {
        let name = catalog.schema_name(oid).or_else(|| Some(&catalog.role_by_oid(oid)?.name))?;
        Some(Self::new(oid, 0, name, Kind::Global))
    }

    /// The name of one of a table's indexes, or of its primary key.
    pub fn index(table: &Table, name: &str) -> Self {
        let index = table.indexes.iter().find(|index| index.name == name);
        let columns = index.map_or_else(
            || table.primary_key.clone(),
            |index| index.keys.iter().map(|key| key.column).collect(),
        );
        let mut text = format!("{}.{name}", table.schema);
        for column in columns {
            let _ = write!(text, " {column}");
        }
        text.extend(
            index.iter().flat_map(|index| index.formulas()).map(|formula| formula.text.as_str()),
        );
        Self::new(table.oid, 0, &text, Kind::Index)
    }

    /// A column that the body reads or assigns; `None` if the table lacks it.
    pub fn used(table: &Table, attnum: u16) -> Option<Self> {
        let column = table.column(attnum).filter(|column| !column.is_dropped)?;
        Some(Self::new(table.oid, attnum.into(), &column.name, Kind::Used))
    }

    /// The current names of a table's columns, and then the place after them, which no column may take.
    pub fn layout(table: &Table) -> impl Iterator<Item = Self> {
        let part = Self::columns(table).last().map_or(0, |last| last.part) + 1;
        Self::columns(table).chain([Self { oid: table.oid, part, hash: ABSENT, kind: Kind::Kept }])
    }

    fn columns(table: &Table) -> impl Iterator<Item = Self> {
        let live = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
        live.map(|(attnum, column)| Self::new(table.oid, attnum, &column.name, Kind::Kept))
    }

    /// A name that no other column of the table may take. The table need not have it, nor keep it.
    pub fn reserved(table: &Table, name: &str) -> Self {
        Self::new(table.oid, table.attnum(name).unwrap_or_default().into(), name, Kind::Reserved)
    }

    /// The current names and types of the attributes of a composite type.
    pub fn attributes(ty: &UserType) -> impl Iterator<Item = Self> {
        (1..).zip(&ty.columns).filter(|_| ty.ty().is_composite()).map(|(number, column)| {
            Self::new(
                ty.oid,
                number,
                &format!("{} {} {}", column.name, column.ty.0, column.typmod),
                Kind::Kept,
            )
        })
    }

    /// A label of an enum type; `None` if the type lacks it.
    pub fn label(ty: &UserType, text: &str) -> Option<Self> {
        let label = ty.labels.iter().find(|label| label.text == text)?;
        Some(Self::new(ty.oid, label.position, text, Kind::Kept))
    }

    /// The relation, type or routine that cannot be dropped without the body.
    pub fn dependency(self) -> Option<u32> {
        (self.kind != Kind::Global).then_some(self.oid)
    }

    /// The OID of the table and the column's number, if the body reads or assigns that column.
    pub fn used_column(self) -> Option<(u32, u32)> {
        (self.kind == Kind::Used).then_some((self.oid, self.part))
    }

    /// Whether the name still has its meaning.
    pub fn is_valid_in(self, catalog: &CatalogSnapshot) -> bool {
        match (self.kind, catalog.table_by_oid(self.oid)) {
            (Kind::Global, _) => Self::global(catalog, self.oid) == Some(self),
            (Kind::Kept, _) if self.part == 0 => Self::object(catalog, self.oid) == Some(self),
            (Kind::Kept, Some(table)) => Self::layout(table).any(|name| name == self),
            (Kind::Used, Some(table)) => {
                u16::try_from(self.part).is_ok_and(|attnum| Self::used(table, attnum) == Some(self))
            }
            (Kind::Reserved, Some(table)) => Self::columns(table)
                .all(|column| column.hash != self.hash || column.part == self.part),
            (Kind::Index, Some(table)) => {
                let names = table.indexes.iter().map(|index| &index.name);
                names.chain([&table.primary_key_name]).any(|name| Self::index(table, name) == self)
            }
            (_, None) => catalog.user_type_by_oid(self.oid).is_some_and(|ty| {
                let label = ty.labels.iter().find(|label| label.position == self.part);
                let label = label.and_then(|label| Self::label(ty, &label.text));
                Self::attributes(ty).chain(label).any(|name| name == self)
            }),
        }
    }

    /// The comment that stores these names, except those of built-in objects.
    pub fn comment(names: impl Iterator<Item = Self>) -> String {
        let entry = |name: Self| {
            let mut text = format!("{}.{}.{}", name.oid, name.part, name.hash);
            text.extend(MARKS.iter().find(|(kind, _)| *kind == name.kind).map(|(_, mark)| mark));
            text
        };
        let entries: Vec<String> =
            names.filter(|name| name.oid >= FIRST_USER_OID).map(entry).collect();
        format!("{OPENING}{}{CLOSING}", entries.join(" "))
    }

    pub(super) fn all_in(source: &str) -> impl Iterator<Item = Self> {
        let starts = unquoted_parts(source).flat_map(|part| part.split(OPENING).skip(1));
        let lists = starts.filter_map(|rest| rest.split(CLOSING).next());
        lists.flat_map(str::split_whitespace).filter_map(|entry| {
            let marked =
                MARKS.iter().find_map(|(kind, mark)| Some((entry.strip_suffix(*mark)?, *kind)));
            let (numbers, kind) = marked.unwrap_or((entry, Kind::Kept));
            let (oid, rest) = numbers.split_once('.')?;
            let (part, hash) = rest.split_once('.')?;
            Some(Self {
                oid: oid.parse().ok()?,
                part: part.parse().ok()?,
                hash: hash.parse().ok()?,
                kind,
            })
        })
    }
}

/// The parts of a deparsed text outside its strings and quoted names.
fn unquoted_parts(text: &str) -> impl Iterator<Item = &str> {
    let mut open = None;
    text.split(move |letter: char| {
        let was_open = open.is_some();
        match open {
            Some(quote) if quote == letter => open = None,
            None if matches!(letter, '\'' | '"') => open = Some(letter),
            _ => {}
        }
        was_open || open.is_some()
    })
}
