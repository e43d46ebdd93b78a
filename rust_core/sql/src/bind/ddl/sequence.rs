//! CREATE SEQUENCE, and the sequence options of IDENTITY columns.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, Target};
use phantom_query::catalog::{
    Collation, ColumnDefault, Identity, STATE, Sequence, Table, rights_to,
};
use phantom_types::{Datum, NO_TYPMOD, Right, TypeId, is_temporary};

use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, inner, strings_of, view};
use crate::schema::{AlterSequence, CreateSequence, SchemaChange};
use crate::statement::Body;

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// MINVALUE or MAXVALUE.
#[derive(Clone, Copy)]
enum Limit {
    /// NO MINVALUE or NO MAXVALUE.
    OfType,
    At(i64),
}

impl Limit {
    /// The specified limit, or else the old one, or else `default`.
    fn or(specified: Option<Self>, old: Option<i64>, default: i64) -> i64 {
        match specified {
            Some(Self::At(limit)) => limit,
            Some(Self::OfType) => default,
            None => old.unwrap_or(default),
        }
    }
}

/// RESTART.
#[derive(Clone, Copy)]
enum Restart {
    /// RESTART without a value, which returns to the start value.
    Start,
    With(i64),
}

/// The table and column that own a sequence.
type SequenceOwner = Option<(u32, u16)>;

/// The parsed options of a sequence.
#[derive(Default)]
struct Options {
    ty: Option<TypeId>,
    increment: Option<i64>,
    start: Option<i64>,
    min: Option<Limit>,
    max: Option<Limit>,
    cache: Option<i64>,
    cycles: Option<bool>,
    /// RESTART, with its optional value.
    restart: Option<Restart>,
    owner: Option<SequenceOwner>,
    /// SEQUENCE NAME, optionally qualified.
    name: Option<Vec<String>>,
}

impl Options {
    /// Applies the options to `old`, or to the defaults of a new sequence.
    ///
    /// # Errors
    /// `22023` for invalid or inconsistent values.
    fn sequence(&self, old: Option<&Sequence>) -> Result<Sequence> {
        let ty = self.ty.or(old.map(|old| old.ty)).unwrap_or(TypeId::INT8);
        if !Sequence::TYPES.contains(&ty) {
            let message = "sequence type must be smallint, integer, or bigint";
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
        let increment = self.increment.or(old.map(|old| old.increment)).unwrap_or(1);
        if increment == 0 {
            return Err(invalid("INCREMENT must not be zero".to_owned()));
        }
        let (lowest, highest) = Sequence::range_of(ty);
        let (default_min, default_max) = if increment > 0 { (1, highest) } else { (lowest, -1) };
        // A bound that was the old type's limit becomes the new type's limit.
        let (old_min, old_max) = old.map_or((None, None), |old| {
            let (low, high) = Sequence::range_of(old.ty);
            let kept = |bound, of_type, new| Some(if bound == of_type { new } else { bound });
            (kept(old.min, low, lowest), kept(old.max, high, highest))
        });
        let max = Limit::or(self.max, old_max, default_max);
        let min = Limit::or(self.min, old_min, default_min);
        for (name, value) in [("MAXVALUE", max), ("MINVALUE", min)] {
            if !(lowest..=highest).contains(&value) {
                let ty = ty.sql_name();
                let message =
                    format!("{name} ({value}) is out of range for sequence data type {ty}");
                return Err(invalid(message));
            }
        }
        if min >= max {
            return Err(invalid(format!("MINVALUE ({min}) must be less than MAXVALUE ({max})")));
        }
        let start = self.start.or(old.map(|old| old.start));
        let start = start.unwrap_or(if increment > 0 { min } else { max });
        let restart = match self.restart {
            None => old.and_then(|old| old.restart),
            Some(Restart::With(value)) if value != start => Some(value),
            Some(_) => None,
        };
        let with = restart.filter(|_| self.restart.is_some());
        for (what, value) in [("START", Some(start)), ("RESTART", with)] {
            let Some(value) = value else { continue };
            let bound = if value < min {
                format!("less than MINVALUE ({min})")
            } else if value > max {
                format!("greater than MAXVALUE ({max})")
            } else {
                continue;
            };
            return Err(invalid(format!("{what} value ({value}) cannot be {bound}")));
        }
        let cache = self.cache.or(old.map(|old| old.cache)).unwrap_or(1);
        if cache <= 0 {
            return Err(invalid(format!("CACHE ({cache}) must be greater than zero")));
        }
        let cycles = self.cycles.or(old.map(|old| old.cycles)).unwrap_or(false);
        let owner = self.owner.unwrap_or(old.and_then(|old| old.owner));
        Ok(Sequence { ty, start, restart, increment, min, max, cycles, cache, owner })
    }
}

impl Binder<'_> {
    /// Binds a sequence in FROM, as one row with its current state.
    pub(in crate::bind) fn range_sequence(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        let found = self.relation(&range.schemaname, &range.relname);
        let Some(found) = found.filter(|table| table.sequence.is_some()) else { return Ok(None) };
        view::record_read(self, range, &found);
        let oid = Expr::constant(Datum::Registered(TypeId::REGCLASS, found.oid), TypeId::REGCLASS);
        let [last_value, is_called] = STATE.map(|call| ExprKind::Call(call, vec![oid.clone()]));
        let of = |kind, ty| Expr { kind, ty, typmod: NO_TYPMOD };
        let values = [
            ("last_value", of(last_value, TypeId::INT8)),
            // Leaders reserve values, and a sequence has no log to count them in.
            ("log_cnt", Expr::constant(Datum::Int8(0), TypeId::INT8)),
            ("is_called", of(is_called, TypeId::BOOL)),
        ];
        let (mut columns, mut targets) = (Vec::new(), Vec::new());
        for (attnum, (name, expr)) in (1..).zip(values) {
            let origin = (found.oid, attnum);
            columns.push(RangeColumn {
                name: name.to_owned(),
                ty: expr.ty,
                typmod: NO_TYPMOD,
                collation: Collation::Default,
                origin,
                domain: None,
            });
            targets.push(Target { expr, name: name.to_owned(), hidden: false, origin });
        }
        let rows = Rows::Query(Box::new(Nested::of(Query::select(Vec::new(), targets))));
        let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
            aliasname: range.relname.clone(),
            colnames: Vec::new(),
        });
        self.range_of(rows, columns, Some(&alias)).map(Some)
    }

    /// Supplies `pg_sequences.last_value`, if `scope` is that view's. The catalog does not store
    /// sequence positions, so a statement that uses the column fetches each one that its role may
    /// see.
    pub(in crate::bind) fn show_last_values(&mut self, scope: &mut Scope) -> Result<()> {
        let is_it = |table: &Table| table.schema == "pg_catalog" && table.name == "pg_sequences";
        let Some(item) =
            scope.items.first_mut().filter(|it| it.table.as_deref().is_some_and(is_it))
        else {
            return Ok(());
        };
        let [schema, name, .., last] = item.columns.as_mut_slice() else { return Ok(()) };
        (self.is_single_use, self.follows_catalog) = (true, true);
        let catalog = self.context.catalog;
        let role = self
            .views
            .last()
            .map(|view| view.access.owner)
            .or(catalog.role(self.context.role).map(|it| it.oid));
        let may_see = |table: &&Arc<Table>| {
            let rights =
                |role| catalog.rights_of(role, &catalog.access_of(table), rights_to(table));
            table.sequence.is_some()
                && !is_temporary(&table.schema)
                && role.is_some_and(|role| rights(role) & Right::Select as u16 != 0)
        };
        let of = |kind, ty| Expr { kind, ty, typmod: NO_TYPMOD };
        let mut whens = Vec::new();
        for sequence in catalog.tables().filter(may_see) {
            let mut conditions = Vec::new();
            for (column, text) in [(&*name, &sequence.name), (&*schema, &sequence.schema)] {
                let text = Expr::constant(Datum::text(text), TypeId::NAME);
                conditions.push(self.binary_operator("=", column.value.clone(), text, -1)?);
            }
            let oid =
                Expr::constant(Datum::Registered(TypeId::REGCLASS, sequence.oid), TypeId::REGCLASS);
            let [last_value, is_called] = STATE.map(|call| ExprKind::Call(call, vec![oid.clone()]));
            conditions.push(Expr::condition(is_called));
            whens.push((Expr::condition(ExprKind::And(conditions)), of(last_value, TypeId::INT8)));
        }
        if !whens.is_empty() {
            last.value = of(
                ExprKind::Case { whens, otherwise: Some(Box::new(last.value.clone())) },
                TypeId::INT8,
            );
            scope.visible.clone_from(&item.columns);
        }
        Ok(())
    }

    pub(in crate::bind) fn create_sequence(
        &mut self,
        create: &protobuf::CreateSeqStmt,
    ) -> Result<Body> {
        let range = create.sequence.as_ref().expect("CREATE SEQUENCE names one");
        let name = (self.creation_schema(range)?, range.relname.clone());
        let sequence = self.sequence_options(&create.options, None)?;
        let create = CreateSequence { name, sequence, if_not_exists: create.if_not_exists };
        Ok(Body::Schema(SchemaChange::CreateSequence(create)))
    }

    /// Binds ALTER SEQUENCE, and computes the sequence's new options.
    pub(in crate::bind) fn alter_sequence(
        &mut self,
        alter: &protobuf::AlterSeqStmt,
    ) -> Result<Body> {
        let range = alter.sequence.as_ref().expect("ALTER SEQUENCE names one");
        let name = self.changed_name(range)?;
        let specified = self.given_options(&alter.options, None)?;
        let found = self.context.catalog.table(&name.0, &name.1).cloned();
        let old = match &found {
            None if alter.missing_ok => Sequence::of(TypeId::INT8),
            None => {
                let message = format!("relation \"{}\" does not exist", name.1);
                return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
            }
            // The catalog reports a relation that is not a sequence when the change runs.
            Some(table) => table.sequence.unwrap_or(Sequence::of(TypeId::INT8)),
        };
        let of_identity = old.owner.and_then(|(table, attnum)| {
            let table = self.context.catalog.table_by_oid(table)?;
            let default = table.column(attnum)?.default.as_ref();
            let is_identity = matches!(default, Some(ColumnDefault::Sequence(_, how))
                if *how != Identity::Serial);
            is_identity.then_some(table)
        });
        if let Some(table) = of_identity.filter(|_| specified.owner.is_some()) {
            let message = "cannot change ownership of identity sequence";
            let detail = format!("Sequence \"{}\" is linked to table \"{}\".", name.1, table.name);
            let error = Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message);
            return Err(error.with_detail(detail));
        }
        let sequence = specified.sequence(Some(&old))?;
        let (restarts, if_exists) = (specified.restart.is_some(), alter.missing_ok);
        let names = vec![name];
        let alter = AlterSequence { names, bound: found, sequence, restarts, if_exists };
        Ok(Body::Schema(SchemaChange::AlterSequence(alter)))
    }

    /// The sequence that options describe; `ty` is that of its column, if it has one.
    ///
    /// # Errors
    /// `22023` for invalid or inconsistent values.
    pub(super) fn sequence_options(
        &mut self,
        options: &[protobuf::Node],
        ty: Option<TypeId>,
    ) -> Result<Sequence> {
        self.given_options(options, ty)?.sequence(None)
    }

    /// Like `sequence_options` for an identity column. Also returns any SEQUENCE NAME.
    pub(super) fn identity_options(
        &mut self,
        options: &[protobuf::Node],
        ty: Option<TypeId>,
    ) -> Result<(Sequence, Option<String>)> {
        let mut specified = self.given_options(options, ty)?;
        let name = specified.name.take().and_then(|mut words| words.pop());
        Ok((specified.sequence(None)?, name))
    }

    fn given_options(&mut self, options: &[protobuf::Node], ty: Option<TypeId>) -> Result<Options> {
        let mut specified = Options { ty, ..Options::default() };
        for option in options {
            let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
            if !self.sequence_option(option, &mut specified)? {
                let message = "conflicting or redundant options";
                return Err(self.error(sqlstate::SYNTAX_ERROR, option.location, message));
            }
        }
        Ok(specified)
    }

    /// The column that OWNED BY names.
    fn sequence_owner(&self, words: &[&str]) -> Result<SequenceOwner> {
        let (schema, table, column) = match *words {
            ["none"] => return Ok(None),
            [table, column] => ("", table, column),
            [schema, table, column] => (schema, table, column),
            _ => {
                let error = Error::new(sqlstate::SYNTAX_ERROR, "invalid OWNED BY option");
                return Err(error.with_hint("Specify OWNED BY table.column or OWNED BY NONE."));
            }
        };
        let found = self.relation(schema, table).ok_or_else(|| {
            let message = format!("relation \"{table}\" does not exist");
            Error::new(sqlstate::UNDEFINED_TABLE, message)
        })?;
        let attnum = found.attnum(column).ok_or_else(|| {
            let message = format!("column \"{column}\" of relation \"{table}\" does not exist");
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })?;
        Ok(Some((found.oid, attnum)))
    }

    /// Records an option. Returns false if it is a duplicate.
    fn sequence_option(
        &mut self,
        option: &protobuf::DefElem,
        specified: &mut Options,
    ) -> Result<bool> {
        let value = inner(option.arg.as_deref());
        let number = || number_of(value).ok_or_else(|| Error::internal("a number of a sequence"));
        let limit = || if value.is_some() { number().map(Limit::At) } else { Ok(Limit::OfType) };
        Ok(match option.defname.as_str() {
            "as" => match value {
                Some(Node::TypeName(name)) => {
                    specified.ty.replace(self.resolve_type(name)?.0).is_none()
                }
                _ => false,
            },
            "increment" => specified.increment.replace(number()?).is_none(),
            "start" => specified.start.replace(number()?).is_none(),
            "maxvalue" => specified.max.replace(limit()?).is_none(),
            "minvalue" => specified.min.replace(limit()?).is_none(),
            "cache" => specified.cache.replace(number()?).is_none(),
            "cycle" => {
                let cycles = matches!(value, Some(Node::Boolean(value)) if value.boolval);
                specified.cycles.replace(cycles).is_none()
            }
            "owned_by" => match value {
                Some(Node::List(list)) => {
                    let owner = self.sequence_owner(&strings_of(&list.items))?;
                    specified.owner.replace(owner).is_none()
                }
                _ => false,
            },
            "restart" => {
                let restart = match value {
                    Some(_) => Restart::With(number()?),
                    None => Restart::Start,
                };
                specified.restart.replace(restart).is_none()
            }
            "sequence_name" => match value {
                Some(Node::List(list)) => {
                    let name = strings_of(&list.items).into_iter().map(str::to_owned).collect();
                    specified.name.replace(name).is_none()
                }
                _ => false,
            },
            other => {
                let what = format!("{} of a sequence", other.to_uppercase().replace('_', " "));
                return Err(self.unsupported(option.location, what));
            }
        })
    }
}

fn number_of(node: Option<&Node>) -> Option<i64> {
    match node? {
        Node::Integer(number) => Some(number.ival.into()),
        Node::Float(number) => number.fval.parse().ok(),
        _ => None,
    }
}
