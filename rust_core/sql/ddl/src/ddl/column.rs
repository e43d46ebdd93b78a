//! Columns of CREATE TABLE: types, constraints, and the sequences that they own.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::names::SYSTEM_COLUMNS;
use phantom_binder::bind::stored::defaults;
use phantom_binder::bind::{BindContext, Binder, node_of, strings_of};
use phantom_catalog::{Column, ColumnDefault, Deferral, Identity, Sequence};
use phantom_optimizer::collation::is_collatable;
use phantom_parser::words;
use phantom_statement::schema::foreign_keys::NewForeignKey;
use phantom_types::TypeId;

use super::table::refuse_key_options;
use super::{domain, generated, sequence, table};

/// A PRIMARY KEY or UNIQUE constraint.
#[derive(Default)]
pub(crate) struct KeyConstraint {
    pub columns: Vec<String>,
    /// The constraint's name; empty if none was given.
    pub name: String,
    /// The constraint's position in the statement's text.
    pub location: i32,
    pub is_primary: bool,
    pub deferral: Deferral,
    /// NULLS NOT DISTINCT.
    pub nulls_are_equal: bool,
    /// The columns of INCLUDE.
    pub included: Vec<String>,
    /// The storage parameters of its index.
    pub parameters: Vec<(String, String)>,
}

/// The constraints of a table, collected in the order of the statement.
#[derive(Default)]
pub(crate) struct Constraints {
    pub keys: Vec<KeyConstraint>,
    pub foreign_keys: Vec<NewForeignKey>,
    /// The CHECK constraints, which can read the whole row.
    pub checks: Vec<protobuf::Constraint>,
    pub exclusions: Vec<protobuf::Constraint>,
}

impl KeyConstraint {
    /// # Errors
    /// `0A000` for unsupported options.
    pub fn of(constraint: &protobuf::Constraint, columns: Vec<String>) -> Result<Self> {
        refuse_key_options(constraint)?;
        Ok(Self {
            columns,
            name: constraint.conname.clone(),
            location: constraint.location,
            is_primary: constraint.contype() == ConstrType::ConstrPrimary,
            deferral: Deferral::of(constraint.deferrable, constraint.initdeferred),
            nulls_are_equal: constraint.nulls_not_distinct,
            included: strings_of(&constraint.including).into_iter().map(str::to_owned).collect(),
            parameters: super::hints::parameters(&constraint.options, true)?,
        })
    }
}

/// A column that CREATE TABLE defines.
pub(crate) struct ColumnDefinition {
    pub column: Column,
    /// The sequence that is created for the column.
    pub sequence: Option<(Identity, Sequence)>,
    /// The expression of a generated column, which is bound once all columns are known.
    pub generation: Option<Node>,
    /// Whether NULL was specified explicitly.
    takes_null: bool,
}

pub(super) fn column_definition(
    binder: &mut Binder<'_>,
    definition: &protobuf::ColumnDef,
    table: &str,
    constraints: &mut Constraints,
) -> Result<ColumnDefinition> {
    let name = &definition.colname;
    if SYSTEM_COLUMNS.contains(&name.as_str()) {
        let message = format!("column name \"{name}\" conflicts with a system column name");
        return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
    }
    let type_name = definition.type_name.as_ref().expect("a column has a type");
    let serial = serial_type(type_name);
    let of_type = match serial {
        Some(ty) => Column::new("", ty),
        None => domain::column_of_type(binder, type_name)?,
    };
    let ty = of_type.ty;
    if ty == TypeId::VOID {
        let message = format!("column \"{name}\" has pseudo-type void");
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    let not_null = definition.is_not_null || serial.is_some();
    let mut defined = ColumnDefinition {
        column: Column { name: name.clone(), not_null, ..of_type },
        sequence: serial.map(|ty| (Identity::Serial, Sequence::of(ty))),
        generation: None,
        takes_null: false,
    };
    if let Some(collate) = &definition.coll_clause {
        defined.column.collation = binder.collation_named(collate)?;
        if !is_collatable(ty) {
            let message = format!("collations are not supported by type {}", binder.type_name(ty));
            return Err(binder.error(sqlstate::DATATYPE_MISMATCH, collate.location, message));
        }
    }
    if !definition.fdwoptions.is_empty() {
        return Err(binder.unsupported(definition.location, "OPTIONS of a column"));
    }
    with_constraints(binder, defined, definition, table, constraints)
}

/// A column of a new partition, with the constraints that its definition adds to those of the parent.
pub(super) fn inherited_column(
    binder: &mut Binder<'_>,
    column: Column,
    definition: &protobuf::ColumnDef,
    table: &str,
    constraints: &mut Constraints,
) -> Result<Column> {
    let defined = ColumnDefinition {
        column: Column { default: None, ..column.clone() },
        sequence: None,
        generation: None,
        takes_null: false,
    };
    let ColumnDefinition { column: merged, sequence: None, generation: None, .. } =
        with_constraints(binder, defined, definition, table, constraints)?
    else {
        return Err(Error::unsupported("an identity or a generated column in OF or PARTITION OF"));
    };
    Ok(Column { default: merged.default.or(column.default), ..merged })
}

fn with_constraints(
    binder: &mut Binder<'_>,
    mut defined: ColumnDefinition,
    definition: &protobuf::ColumnDef,
    table: &str,
    constraints: &mut Constraints,
) -> Result<ColumnDefinition> {
    let (mut previous_kind, mut timing) = (ConstrType::Undefined, Timing::default());
    for constraint in &definition.constraints {
        let Some(Node::Constraint(constraint)) = node_of(Some(constraint)) else { continue };
        let deferral = match previous_kind {
            ConstrType::ConstrForeign => {
                constraints.foreign_keys.last_mut().map(|key| &mut key.deferral)
            }
            ConstrType::ConstrPrimary | ConstrType::ConstrUnique => {
                constraints.keys.last_mut().map(|constraint| &mut constraint.deferral)
            }
            _ => None,
        };
        match (constraint.contype(), deferral) {
            (
                kind @ (ConstrType::ConstrAttrDeferrable
                | ConstrType::ConstrAttrNotDeferrable
                | ConstrType::ConstrAttrDeferred
                | ConstrType::ConstrAttrImmediate),
                Some(deferral),
            ) => {
                let specified = timing.add_clause(kind).map_err(|message| {
                    binder.error(sqlstate::SYNTAX_ERROR, constraint.location, message)
                });
                *deferral = specified?;
            }
            (kind, _) => {
                column_constraint(binder, constraint, &mut defined, table, constraints)?;
                (previous_kind, timing) = (kind, Timing::default());
            }
        }
    }
    Ok(defined)
}

fn column_constraint(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    defined: &mut ColumnDefinition,
    table: &str,
    constraints: &mut Constraints,
) -> Result<()> {
    refuse_second_source(&binder.context, constraint, defined, table)?;
    let column = &mut defined.column;
    let location = constraint.location;
    match constraint.contype() {
        ConstrType::ConstrNotnull if constraint.is_no_inherit => {
            return Err(binder.unsupported(location, "NO INHERIT"));
        }
        ConstrType::ConstrNotnull if !defined.takes_null => column.not_null = true,
        ConstrType::ConstrNull if !column.not_null => defined.takes_null = true,
        kind
        @ (ConstrType::ConstrNotnull | ConstrType::ConstrNull | ConstrType::ConstrIdentity)
            if kind != ConstrType::ConstrIdentity || defined.takes_null =>
        {
            let message = format!(
                "conflicting NULL/NOT NULL declarations for column \"{}\" of table \"{table}\"",
                column.name
            );
            // The implicit constraints of a serial column have no position in the text.
            let is_serial = matches!(defined.sequence, Some((Identity::Serial, _)));
            let location = if is_serial { -1 } else { location };
            return Err(binder.error(sqlstate::SYNTAX_ERROR, location, message));
        }
        ConstrType::ConstrCheck => constraints.checks.push(constraint.clone()),
        ConstrType::ConstrPrimary | ConstrType::ConstrUnique => {
            constraints.keys.push(KeyConstraint::of(constraint, vec![column.name.clone()])?);
        }
        ConstrType::ConstrForeign => {
            let columns = vec![column.name.clone()];
            constraints.foreign_keys.push(table::foreign_key(binder, constraint, columns)?);
        }
        ConstrType::ConstrGenerated if constraint.generated_kind == "s" => {
            defined.generation = node_of(constraint.raw_expr.as_deref()).cloned();
            column.generated = Some(generated::UNBOUND);
        }
        ConstrType::ConstrGenerated => {
            return Err(binder
                .unsupported(location, "a virtual generated column")
                .with_hint("Add STORED."));
        }
        ConstrType::ConstrDefault => {
            let value = node_of(constraint.raw_expr.as_deref()).expect("DEFAULT has a value");
            let text = defaults::default_text(binder, value, column)?;
            column.default = text.map(ColumnDefault::Expression);
        }
        ConstrType::ConstrIdentity => {
            let identity = match constraint.generated_when.as_str() {
                "a" => Identity::Always,
                _ => Identity::ByDefault,
            };
            if !Sequence::TYPES.contains(&column.ty) {
                let message = "identity column type must be smallint, integer, or bigint";
                return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
            }
            let sequence =
                sequence::sequence_options(binder, &constraint.options, Some(column.ty))?;
            defined.sequence = Some((identity, sequence));
            column.not_null = true;
        }
        other => return Err(binder.unsupported(location, words::constraint(other))),
    }
    Ok(())
}

/// A column has at most one of a default, an identity and a generation expression.
fn refuse_second_source(
    context: &BindContext<'_>,
    constraint: &protobuf::Constraint,
    defined: &ColumnDefinition,
    table: &str,
) -> Result<()> {
    use ConstrType::{ConstrDefault, ConstrGenerated, ConstrIdentity};
    let first = match defined.sequence {
        Some((Identity::ByDefault | Identity::Always, _)) => ConstrIdentity,
        Some(_) => ConstrDefault,
        None if defined.column.default.is_some() => ConstrDefault,
        None if defined.generation.is_some() => ConstrGenerated,
        None => return Ok(()),
    };
    let what = match (first, constraint.contype()) {
        (ConstrGenerated, ConstrGenerated) => "multiple generation clauses",
        (ConstrGenerated, ConstrDefault) | (ConstrDefault, ConstrGenerated) => {
            "both default and generation expression"
        }
        (ConstrGenerated, ConstrIdentity) | (ConstrIdentity, ConstrGenerated) => {
            "both identity and generation expression"
        }
        (_, ConstrDefault | ConstrIdentity) => "multiple default values",
        _ => return Ok(()),
    };
    let name = &defined.column.name;
    let message = format!("{what} specified for column \"{name}\" of table \"{table}\"");
    Err(context.error(sqlstate::SYNTAX_ERROR, constraint.location, message))
}

/// The DEFERRABLE and INITIALLY clauses of a constraint.
#[derive(Default)]
struct Timing {
    is_deferrable: Option<bool>,
    is_deferred: Option<bool>,
}

impl Timing {
    /// Adds one clause. Returns the resulting deferral mode, or the message for a conflict.
    fn add_clause(&mut self, word: ConstrType) -> std::result::Result<Deferral, &'static str> {
        let (specified, value) = match word {
            ConstrType::ConstrAttrDeferrable => (&mut self.is_deferrable, true),
            ConstrType::ConstrAttrNotDeferrable => (&mut self.is_deferrable, false),
            ConstrType::ConstrAttrDeferred => (&mut self.is_deferred, true),
            _ => (&mut self.is_deferred, false),
        };
        if specified.replace(value).is_some() {
            return Err(match word {
                ConstrType::ConstrAttrDeferrable | ConstrType::ConstrAttrNotDeferrable => {
                    "multiple DEFERRABLE/NOT DEFERRABLE clauses not allowed"
                }
                _ => "multiple INITIALLY IMMEDIATE/DEFERRED clauses not allowed",
            });
        }
        match (self.is_deferrable, self.is_deferred) {
            (Some(false), Some(true)) => {
                Err("constraint declared INITIALLY DEFERRED must be DEFERRABLE")
            }
            (_, Some(true)) => Ok(Deferral::Initial),
            (Some(true), _) => Ok(Deferral::Possible),
            _ => Ok(Deferral::Never),
        }
    }
}

/// The integer type behind `serial`, `smallserial` or `bigserial`.
fn serial_type(name: &protobuf::TypeName) -> Option<TypeId> {
    let is_plain = name.array_bounds.is_empty() && name.typmods.is_empty() && !name.setof;
    match strings_of(&name.names).as_slice() {
        ["smallserial" | "serial2"] if is_plain => Some(TypeId::INT2),
        ["serial" | "serial4"] if is_plain => Some(TypeId::INT4),
        ["bigserial" | "serial8"] if is_plain => Some(TypeId::INT8),
        _ => None,
    }
}
