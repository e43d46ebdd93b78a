//! A table's descriptor, which is stored as a catalog row, and its CBOR form.
//!
//! The form is an array, its fields in the order of the struct, led by a format number; a newer
//! node may append fields, which an older one skips. Python reads the same bytes
//! (`phantomdb/control/catalog/descriptors.py`).

mod column;
mod hints;
mod hnsw;
mod method;
mod prefixes;
mod statistics_object;

use std::sync::Arc;

use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, Set, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{KEPT_SCHEMA, TypeId};

use super::{
    Access, Check, Comment, Distribution, ForeignKey, Index, Inheritance, Partition, Partitioning,
    Policy, RowSecurity, Sequence, Trigger, View,
};
pub use column::{Column, ColumnDefault, Identity};
pub use hints::Hint;
pub use hnsw::Hnsw;
pub use method::{Inverted, Kind as InvertedKind, Method, NamedClass, class_refuses};
pub use prefixes::KeyPrefixes;
pub use statistics_object::StatisticsObject;

/// The format that is written. It is also the newest that the previous release reads.
const FORMAT: u32 = FORMAT_WITH_STATISTICS;
/// The number of its fields.
const FIELDS: u64 = 30;

/// The first format that always lists indexes and constraints.
const FORMAT_WITH_RULES: u32 = 2;
/// The format that adds the distribution.
const FORMAT_DISTRIBUTED: u32 = 4;
/// The format that adds key prefixes. The next one adds the search mapping.
const FORMAT_WITH_PREFIXES: u32 = 5;
/// The first format that may have hints.
const FORMAT_WITH_GENERATED: u32 = 7;
/// The format that adds triggers.
const FORMAT_WITH_ROUTINES: u32 = 8;
/// The format that adds row security.
const FORMAT_WITH_POLICIES: u32 = 10;
/// The format that adds the partition key and the partition bound.
const FORMAT_WITH_PARTITIONS: u32 = 11;
/// The format that adds whether a materialized view is populated.
const FORMAT_MATERIALIZED: u32 = 12;
/// The format that adds parents and children.
const FORMAT_WITH_INHERITANCE: u32 = 13;
/// The format that adds statistics objects.
const FORMAT_WITH_STATISTICS: u32 = 14;

/// The kind tag of a table's descriptor.
const TABLE: u8 = 0;
/// The kind tag that release 0.1 left on dropped tables. No schema key has their version, so they
/// are never used.
const DROPPED: u8 = 1;
const SEQUENCE: u8 = 2;
const VIEW: u8 = 4;

/// The OIDs of the enum types that a stored expression references.
pub fn types_in(text: &str) -> impl Iterator<Item = u32> {
    let mut pieces = text.split(KEPT_SCHEMA);
    pieces.next();
    pieces.filter_map(|piece| piece.strip_prefix(".\"")?.split('"').next()?.parse().ok())
}

/// A table, or a sequence. Column numbers (`attnum`) are 1-based positions in `columns`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// Its OID; never reused.
    pub oid: u32,
    /// Incremented by each change. A write batch names the version that it was bound to.
    pub version: u32,
    /// The relation number in its data keys. It is separate from the OID, because TRUNCATE changes
    /// it.
    pub storage_id: u32,
    /// The set of its descriptor and first schema key, and of its rows unless it is distributed.
    pub colocation: u32,
    /// The schema that it is in.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// Its columns in order.
    pub columns: Vec<Column>,
    /// Column numbers of the primary key in key order; empty: a hidden row id is the key.
    pub primary_key: Vec<u16>,
    /// The name of the primary key's constraint; empty without one.
    pub primary_key_name: String,
    /// Set if this is a sequence, which has no columns.
    pub sequence: Option<Sequence>,
    /// Its indexes other than the primary key.
    pub indexes: Vec<Index>,
    /// Its CHECK constraints.
    pub checks: Vec<Check>,
    /// Its foreign keys.
    pub foreign_keys: Vec<ForeignKey>,
    /// The distinct OIDs of the tables with foreign keys to this one, possibly including itself.
    pub referenced_by: Vec<u32>,
    /// The comments on the table and its parts.
    pub comments: Vec<Comment>,
    /// The query of a view or a materialized view.
    pub view: Option<View>,
    /// Its owner and grants.
    pub access: Access,
    /// Whether its rows are spread over shards.
    pub distribution: Distribution,
    /// The keys of the Redis protocol that are bound to its rows.
    pub prefixes: KeyPrefixes,
    /// The option `phantom.search_mapping`: JSON that defines the search index of its rows.
    pub search_mapping: Option<Arc<str>>,
    /// The hints on the table, its columns and its indexes.
    pub hints: Vec<Hint>,
    /// Its triggers, sorted by name.
    pub triggers: Vec<Trigger>,
    /// Its row security.
    pub security: RowSecurity,
    /// Set if it is partitioned.
    pub partitioning: Option<Partitioning>,
    /// Set if it is a partition.
    pub partition: Option<Partition>,
    /// Set if it is a materialized view: whether it has been filled.
    pub is_populated: Option<bool>,
    /// Its parents and children.
    pub inheritance: Inheritance,
    /// Its statistics objects.
    pub statistics: Vec<StatisticsObject>,
}

impl Table {
    /// The SQL word for its kind, such as "table".
    pub fn kind(&self) -> &'static str {
        match (&self.sequence, &self.view) {
            (Some(_), _) => "sequence",
            (_, Some(_)) if self.is_materialized() => "materialized view",
            (_, Some(_)) => "view",
            _ => "table",
        }
    }

    /// Whether it is a plain view, which has columns but no rows.
    pub fn is_view(&self) -> bool {
        self.view.is_some() && !self.is_materialized()
    }

    /// Whether it is a materialized view.
    pub fn is_materialized(&self) -> bool {
        self.is_populated.is_some()
    }

    /// Whether it is partitioned, or a partition.
    pub fn is_in_partition_tree(&self) -> bool {
        self.partitioning.is_some() || self.partition.is_some()
    }

    /// The queries of its view and of its policies.
    pub fn stored_queries(&self) -> impl Iterator<Item = &View> {
        self.view.iter().chain(self.security.policies.iter().flat_map(Policy::queries))
    }

    /// The column of a 1-based number.
    #[inline]
    pub fn column(&self, attnum: u16) -> Option<&Column> {
        self.columns.get(usize::from(attnum).checked_sub(1)?)
    }

    /// The 1-based number of a named column.
    pub fn attnum(&self, name: &str) -> Option<u16> {
        let is_it = |column: &Column| column.name == name && !column.is_dropped;
        let at = self.columns.iter().position(is_it)?;
        u16::try_from(at + 1).ok()
    }

    /// The user-defined types that it depends on through its columns, its stored expressions or its view.
    pub fn user_types(&self) -> Set<u32> {
        let columns = self.columns.iter().filter(|column| !column.is_dropped);
        let of_columns = columns
            .flat_map(|it| [it.ty, it.declared_type()])
            .filter_map(|ty| Some(ty.user_type()?.0));
        let of_view = self.stored_queries().flat_map(|view| &view.types).map(|ty| ty.oid);
        of_columns
            .chain(self.stored_expressions().flat_map(types_in))
            .chain(of_view)
            .chain(self.of_type())
            .collect()
    }

    /// Its CBOR form.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut Encoder::new(&mut out)).expect("writing to a Vec cannot fail");
        out
    }

    fn kind_tag(&self) -> u8 {
        match (&self.sequence, &self.view) {
            (Some(_), _) => SEQUENCE,
            (_, Some(_)) => VIEW,
            _ => TABLE,
        }
    }

    fn write(
        &self,
        out: &mut Encoder<&mut Vec<u8>>,
    ) -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        out.array(FIELDS)?.u32(FORMAT)?.u32(self.oid)?.u32(self.version)?.u32(self.storage_id)?;
        out.u32(self.colocation)?.u8(self.kind_tag())?;
        out.str(&self.schema)?.str(&self.name)?;
        out.array(self.columns.len() as u64)?;
        for column in &self.columns {
            column.write(out)?;
        }
        out.encode(&self.primary_key)?.str(&self.primary_key_name)?;

        // The parts that only some relations have are null or empty in the others.
        match &self.sequence {
            Some(sequence) => sequence.write(out)?,
            None => drop(out.null()?),
        }
        self.write_rules(out)?;
        out.encode(&self.comments)?.encode(&self.view)?;
        out.encode(Some(&self.access).filter(|access| **access != Access::default()))?;
        if self.distribution == Distribution::Local {
            out.null()?;
        } else {
            self.distribution.write(out)?;
        }
        self.prefixes.write(out)?;
        out.encode(self.search_mapping.as_deref())?.encode(&self.hints)?;
        out.array(self.triggers.len() as u64)?;
        self.triggers.iter().try_for_each(|trigger| trigger.write(out))?;
        out.encode(&self.security)?.encode(&self.partitioning)?.encode(&self.partition)?;
        out.encode(self.is_populated)?.encode(&self.inheritance)?.encode(&self.statistics)?;
        Ok(())
    }

    /// Whether it has an expression index or a partial index.
    pub fn has_formulas(&self) -> bool {
        !self.indexes.iter().all(Index::is_plain)
    }

    fn write_rules(
        &self,
        out: &mut Encoder<&mut Vec<u8>>,
    ) -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        out.array(self.indexes.len() as u64)?;
        self.indexes.iter().try_for_each(|index| index.write(out))?;
        out.array(self.checks.len() as u64)?;
        self.checks.iter().try_for_each(|check| check.write(out))?;
        out.array(self.foreign_keys.len() as u64)?;
        self.foreign_keys.iter().try_for_each(|key| key.write(out))?;
        out.array(self.referenced_by.len() as u64)?;
        for oid in &self.referenced_by {
            out.u32(*oid)?;
        }
        Ok(())
    }

    /// Reads the indexes and constraints, and checks that their columns exist.
    fn read_rules(&mut self, input: &mut Decoder<'_>) -> Result<(), DecodeError> {
        self.indexes =
            (0..counted(input)?).map(|_| Index::read(input)).collect::<Result<_, _>>()?;
        self.checks = (0..counted(input)?).map(|_| Check::read(input)).collect::<Result<_, _>>()?;
        let keys = (0..counted(input)?).map(|_| ForeignKey::read(input));
        self.foreign_keys = keys.collect::<Result<_, _>>()?;
        self.referenced_by = (0..counted(input)?).map(|_| input.u32()).collect::<Result<_, _>>()?;
        let of_checks = self.checks.iter().flat_map(Check::columns);
        let of_indexes =
            self.indexes.iter().flat_map(|index| [index.reads(), index.included.clone()].concat());
        let of_keys = self.foreign_keys.iter().flat_map(|it| &it.columns).copied();
        if of_indexes.chain(of_keys).chain(of_checks).any(|column| self.column(column).is_none()) {
            return Err(DecodeError::message("a constraint names a missing column"));
        }
        Ok(())
    }

    /// Reads the optional fields that follow the constraints.
    fn read_more(
        &mut self,
        input: &mut Decoder<'_>,
        fields: u64,
        is_view: bool,
    ) -> Result<(), DecodeError> {
        if fields > 16 {
            self.comments =
                (0..counted(input)?).map(|_| input.decode()).collect::<Result<_, _>>()?;
        }
        if is_view {
            self.view = Some(input.decode()?);
        } else if fields > 17 {
            input.skip()?;
        }
        if fields > 18 {
            match input.datatype()? {
                Type::Null => input.null()?,
                _ => self.access = input.decode()?,
            }
        }
        Ok(())
    }

    /// Reads the CBOR form.
    ///
    /// # Errors
    /// `0A000` for a newer format, `XX001` for bytes that are not a descriptor.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let mut input = Decoder::new(bytes);
        Self::read(&mut input).map_err(|error| {
            Error::new(
                sqlstate::DATA_CORRUPTED,
                format!("table descriptor does not decode: {error}"),
            )
        })?
    }

    fn read(input: &mut Decoder<'_>) -> Result<Result<Self, Error>, DecodeError> {
        // A newer format is reported as unsupported, not as damage.
        let fields = counted(input)?;
        let format = input.u32()?;
        if format > FORMAT {
            let what = format!("table descriptor of format {format} (this release reads {FORMAT})");
            return Ok(Err(Error::unsupported(what)));
        }
        let has_rules = format >= FORMAT_WITH_RULES;
        if has_rules && fields < 16 {
            return Err(DecodeError::message("table has too few fields"));
        }

        // The fields that every descriptor has.
        let (oid, version, storage_id) = (input.u32()?, input.u32()?, input.u32()?);
        let colocation = input.u32()?;
        let (is_sequence, is_view) = match input.u8()? {
            TABLE | DROPPED => (false, false),
            SEQUENCE if fields >= 12 => (true, false),
            VIEW if fields >= 18 => (false, true),
            other => return Err(DecodeError::message(format!("unknown table kind {other}"))),
        };
        let (schema, name) = (input.str()?.to_owned(), input.str()?.to_owned());
        let mut columns = Vec::new();
        for _ in 0..counted(input)? {
            columns.push(Column::read(input)?);
        }
        let mut primary_key = Vec::new();
        for _ in 0..counted(input)? {
            primary_key.push(input.u16()?);
        }
        let primary_key_name = input.str()?.to_owned();
        let sequence = is_sequence.then(|| Sequence::read(input)).transpose()?;
        if !primary_key.iter().all(|at| (1..=columns.len()).contains(&usize::from(*at))) {
            return Err(DecodeError::message("primary key names a missing column"));
        }

        let writes_all = fields >= 16;
        if writes_all && !is_sequence {
            input.null()?;
        }
        let mut table = Self {
            oid,
            version,
            storage_id,
            colocation,
            schema,
            name,
            columns,
            primary_key,
            primary_key_name,
            sequence,
            ..Self::default()
        };

        // The optional fields, whose presence depends on the count and the format.
        if writes_all {
            table.read_rules(input)?;
        }
        table.read_more(input, fields, is_view)?;
        let known = if writes_all { fields.min(19) } else { 11 + u64::from(is_sequence) };
        let known = known + table.read_placement(input, format)?;
        table.read_last(input, format, fields.saturating_sub(known))?;
        Ok(Ok(table))
    }

    /// Reads the remaining `fields`: the hints and all later ones, if the format has them.
    fn read_last(
        &mut self,
        input: &mut Decoder<'_>,
        format: u32,
        fields: u64,
    ) -> Result<(), DecodeError> {
        let mut known = 0;
        if format >= FORMAT_WITH_GENERATED && fields > 0 {
            self.hints = input.decode()?;
            known += 1;
        }
        if format >= FORMAT_WITH_ROUTINES {
            let triggers = (0..counted(input)?).map(|_| Trigger::read(input, self));
            self.triggers = triggers.collect::<Result<_, _>>()?;
            self.triggers.sort_by(|one, other| one.name.cmp(&other.name));
            known += 1;
        }
        if format >= FORMAT_WITH_POLICIES {
            self.security = input.decode()?;
            known += 1;
        }
        if format >= FORMAT_WITH_PARTITIONS {
            self.partitioning = input.decode()?;
            self.partition = input.decode()?;
            known += 2;
        }
        if format >= FORMAT_MATERIALIZED {
            self.is_populated = input.decode()?;
            known += 1;
        }
        if format >= FORMAT_WITH_INHERITANCE {
            self.inheritance = input.decode()?;
            known += 1;
        }
        if format >= FORMAT_WITH_STATISTICS {
            self.statistics = input.decode()?;
            known += 1;
        }
        skip(input, fields, known)
    }

    /// Reads the distribution and the options, if the format has them; returns the number of fields.
    fn read_placement(&mut self, input: &mut Decoder<'_>, format: u32) -> Result<u64, DecodeError> {
        if format < FORMAT_DISTRIBUTED {
            return Ok(0);
        }
        if format >= FORMAT_WITH_PREFIXES && input.datatype()? == Type::Null {
            input.null()?;
        } else {
            self.distribution = Distribution::read(input, self)?;
        }
        if format == FORMAT_DISTRIBUTED {
            return Ok(1);
        }
        self.prefixes = KeyPrefixes::read(input)?;
        if format == FORMAT_WITH_PREFIXES {
            return Ok(2);
        }
        self.search_mapping = input.decode::<Option<&str>>()?.map(Arc::from);
        Ok(3)
    }
}

/// Reads an array's length. Arrays of indefinite length are never written, and are rejected.
pub(super) fn counted(input: &mut Decoder<'_>) -> Result<u64, DecodeError> {
    input.array()?.ok_or_else(|| DecodeError::message("array of unknown length"))
}

/// Skips the fields that a newer release has appended.
pub(super) fn skip(input: &mut Decoder<'_>, fields: u64, known: u64) -> Result<(), DecodeError> {
    for _ in known..fields {
        input.skip()?;
    }
    Ok(())
}

/// The row layout of a table.
pub fn layout_of(table: &Table) -> RowLayout {
    let types: Vec<TypeId> = table.columns.iter().map(|column| column.ty).collect();
    RowLayout::new(&types).with_defaults(table.columns.iter().map(Column::missing_value).collect())
}

#[cfg(test)]
pub(crate) mod tests;
