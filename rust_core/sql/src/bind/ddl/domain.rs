//! Domains: their statements, and the checks of their values.
//!
//! A value has its domain's base type. A column records its domain, and each write checks it like a CHECK
//! constraint. A cast checks its operand. The interpreter checks the variables and results of routines.
//! Anywhere else, a domain is refused.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Checked, Expr, ExprKind};
use phantom_query::catalog::{Check, Column, ColumnDefault, Table, UserType};
use phantom_types::catalog::{DOMAIN_CAST, DOMAIN_TEST};
use phantom_types::{Datum, NO_TYPMOD, TypeId, quoted};

use super::check::WHERE;
use super::column::Constraints;
use super::constants::bind_stored;
use super::rewrite::{is_null, null_values};
use super::user_type::change;
use crate::bind::expr::coerce::Context;
use crate::bind::names::qualified;
use crate::bind::query::rows::rewrite;
use crate::bind::scope::Range;
use crate::bind::{Binder, inner, strings_of};
use crate::schema::{
    Action, AlterDomain, DomainAction, SchemaChange, Step, UserTypeAction, object_name,
};
use crate::statement::Body;

/// The value's name while a stored condition is bound. It is a Unicode noncharacter, so no variable has it.
const VALUE: &str = "\u{FDD1}";

/// A table whose only column stands for a domain's value.
fn table_of(base: &Column, name: &str) -> Arc<Table> {
    let columns = vec![Column { name: name.to_owned(), ..base.clone() }];
    Arc::new(Table { columns, ..Table::default() })
}

/// A statement about a domain as the same statement about a type; `None` for other statements.
fn as_of_type(node: &Node) -> Option<Node> {
    let mut node = match node {
        Node::RenameStmt(_)
        | Node::AlterObjectSchemaStmt(_)
        | Node::AlterOwnerStmt(_)
        | Node::CommentStmt(_)
        | Node::DropStmt(_) => node.clone(),
        _ => return None,
    };
    let kind = match &mut node {
        Node::RenameStmt(it) => &mut it.rename_type,
        Node::AlterObjectSchemaStmt(it) => &mut it.object_type,
        Node::AlterOwnerStmt(it) => &mut it.object_type,
        Node::CommentStmt(it) => &mut it.objtype,
        Node::DropStmt(it) => &mut it.remove_type,
        _ => return None,
    };
    let was = std::mem::replace(kind, ObjectType::ObjectType as i32);
    (was == ObjectType::ObjectDomain as i32).then_some(node)
}

fn constraints_of(nodes: &[protobuf::Node]) -> impl Iterator<Item = &protobuf::Constraint> {
    nodes.iter().filter_map(|node| match inner(Some(node))? {
        Node::Constraint(constraint) => Some(&**constraint),
        _ => None,
    })
}

/// A query for the rows of a table for which a condition holds.
fn probe(table: &Table, condition: &str) -> String {
    format!(
        "SELECT 1 FROM {}.{} WHERE {condition} LIMIT 1",
        quoted(&table.schema),
        quoted(&table.name)
    )
}

/// The steps that check the columns that a statement adds with a domain, or changes to one.
pub(super) fn checking(table: &Table, actions: &[Action]) -> Vec<Step> {
    let step = |action: &Action| {
        let (column, domain) = match action {
            Action::AddColumn { column, .. } => (quoted(&column.name), column.domain?),
            Action::SetType(new) => (quoted(&new.column), new.domain?),
            _ => return None,
        };
        // The cast fails for an invalid value. Otherwise the condition is false.
        let cast = format!("{column}::{}", TypeId(domain).format(NO_TYPMOD));
        Some(Step::of(probe(table, &format!("({cast} IS NULL) <> ({column} IS NULL)"))))
    };
    actions.iter().filter_map(step).collect()
}

/// The steps that look for values which violate a domain's new rule.
fn validating(domain: &UserType, action: &DomainAction, table: &Table) -> Vec<Step> {
    let check = match action {
        DomainAction::AddCheck(check) if !check.is_not_valid => Some(check),
        DomainAction::Validate(name) => domain.checks.iter().find(|it| it.name == *name),
        _ => None,
    };
    let step = |column: &Column| {
        let (name, of) = (&column.name, &table.name);
        let (condition, refusal, what) = match (check, action) {
            (Some(check), _) => (
                format!("NOT ({})", check.text_over(&quoted(name), false)),
                Error::new(sqlstate::CHECK_VIOLATION, "")
                    .with_table(&table.schema, of)
                    .with_column(name),
                "values that violate the new constraint",
            ),
            (_, DomainAction::SetNotNull(true)) => {
                (is_null(&quoted(name)), null_values(table, name), "null values")
            }
            _ => return None,
        };
        let mut fields = refusal.fields().clone();
        fields.message = format!("column \"{name}\" of table \"{of}\" contains {what}");
        let refusal = Error::from_fields(fields);
        Some(Step { refusal: Some(refusal), ..Step::of(probe(table, &condition)) })
    };
    table.columns.iter().filter(|it| it.domain == Some(domain.oid)).filter_map(step).collect()
}

impl Binder<'_> {
    /// The domain that a type name means, if it means one.
    pub(in crate::bind) fn domain_named(
        &mut self,
        name: &protobuf::TypeName,
    ) -> Option<Arc<UserType>> {
        let words = strings_of(&name.names);
        let (schema, word) = qualified(&words, self.database()).ok()?;
        let is_built_in =
            schema.is_none_or(|it| it == "pg_catalog") && TypeId::from_name(word).is_some();
        if is_built_in || name.setof || !name.array_bounds.is_empty() || !name.typmods.is_empty() {
            return None;
        }
        let ty = self.type_of_user(schema, word, name.location).filter(|ty| ty.is_domain())?;
        self.rest_on(ty);
        self.context.catalog.user_type_by_oid(ty.0).cloned()
    }

    /// A column without a name or constraints, of a type that may be a domain.
    pub(super) fn column_of_type(&mut self, name: &protobuf::TypeName) -> Result<Column> {
        let domain = self.domain_named(name);
        if let Some((domain, base)) = domain.as_ref().and_then(|it| Some((it.oid, it.base()?))) {
            return Ok(Column {
                domain: Some(domain),
                default: None,
                not_null: false,
                ..base.clone()
            });
        }
        let (ty, typmod) = self.resolve_type(name)?;
        Ok(Column { typmod, ..Column::new("", ty) })
    }

    /// A column with its domain's default, if it has none of its own.
    pub(super) fn with_domain_default(&mut self, column: &Column) -> Column {
        let domain = column.domain.and_then(|oid| self.context.catalog.user_type_by_oid(oid));
        column.domain.into_iter().for_each(|oid| self.rest_on(TypeId(oid)));
        let default = column.default.clone().or_else(|| domain?.base()?.default.clone());
        Column { default, ..column.clone() }
    }

    /// The arguments of the procedures that check a value against a domain.
    fn domain_arguments(&mut self, value: Expr, domain: &UserType) -> Result<Vec<Expr>> {
        let base = domain.base().expect("the caller found a domain");
        let text = |text: &str| Expr::constant(Datum::text(text), TypeId::TEXT);
        let mut checks: Vec<&Check> = domain.checks.iter().collect();
        checks.sort_by_key(|check| &check.name);
        let mut arguments = vec![
            Expr::constant(Datum::Oid(domain.oid), TypeId::OID),
            text(&self.type_name(domain.ty())),
            text(&domain.schema),
            text(&domain.name),
            Expr::constant(Datum::Bool(base.not_null), TypeId::BOOL),
        ];
        for check in checks {
            let stored = check.text_over(&quoted(VALUE), false);
            // The stored text is no part of the statement's, so its positions must not be recorded.
            let around =
                (std::mem::take(&mut self.first_use), self.notes.take(), self.unqualified.len());
            let bound = bind_stored(self, &stored, |binder, node| {
                binder.over_table(&table_of(base, VALUE), |it| it.condition(node, "CHECK", WHERE))
            });
            (self.first_use, self.notes) = (around.0, around.1);
            self.unqualified.truncate(around.2);
            let mut condition = bound?;
            for _ in check.condition.matches("$1") {
                self.copy(&value)?;
            }
            rewrite(&mut condition, &|it| {
                matches!(it, ExprKind::Column { .. }).then(|| value.kind.clone())
            });
            arguments.extend([text(&check.name), condition]);
        }
        arguments.insert(0, value);
        Ok(arguments)
    }

    /// Binds a cast if its type is a domain.
    pub(in crate::bind) fn domain_cast(
        &mut self,
        cast: &protobuf::TypeCast,
    ) -> Result<Option<Expr>> {
        let domain = cast.type_name.as_ref().and_then(|name| self.domain_named(name));
        let Some((domain, base)) = domain.as_ref().and_then(|it| Some((it, it.base()?))) else {
            return Ok(None);
        };
        let (value, ty, typmod) = (self.child(cast.arg.as_deref())?, base.ty, base.typmod);
        let value = self.coerce(value, ty, typmod, Context::Explicit, cast.location)?;
        if value.draws() && !domain.checks.is_empty() {
            let what = "a cast of a volatile value to a domain with a CHECK constraint";
            return Err(self.unsupported(cast.location, what).with_hint("Cast to the base type."));
        }
        let kind = ExprKind::Call(DOMAIN_CAST, self.domain_arguments(value, domain)?);
        Ok(Some(Expr { kind, ty, typmod }))
    }

    /// The cast of the first parameter from a domain's base type to the domain, ready to run.
    pub(in crate::bind) fn parameter_as_domain(&mut self, oid: u32) -> Result<Expr> {
        let found =
            self.context.catalog.user_type_by_oid(oid).and_then(|it| Some((it, it.base()?)));
        let (domain, &Column { ty, typmod, .. }) =
            found.ok_or_else(|| Error::internal(format!("domain {oid} does not exist")))?;
        let value = Expr { kind: ExprKind::Param(0), ty, typmod: NO_TYPMOD };
        let value = self.coerce(value, ty, typmod, Context::Assignment, -1)?;
        let mut cast = Expr {
            kind: ExprKind::Call(DOMAIN_CAST, self.domain_arguments(value, domain)?),
            ty,
            typmod,
        };
        self.assign_each([&mut cast])?;
        crate::bind::expr::collation::strip_from(&mut cast);
        phantom_query::bound::depth::bound_alone(&mut cast)?;
        Ok(cast)
    }

    /// The conditions that check a table's columns against their domains.
    pub(super) fn domain_checks(&mut self, table: &Arc<Table>) -> Result<Vec<Checked>> {
        let mut checks = Vec::new();
        for (attnum, column) in (1..).zip(&table.columns).filter(|(_, it)| !it.is_dropped) {
            let domain = column.domain.and_then(|oid| self.context.catalog.user_type_by_oid(oid));
            let Some(domain) = domain else { continue };
            self.rest_on(domain.ty());
            if !domain.checks.is_empty() || domain.base().is_some_and(|it| it.not_null) {
                let value = Range::of_table("", Arc::clone(table)).column(0, attnum);
                let kind = ExprKind::Call(DOMAIN_TEST, self.domain_arguments(value, domain)?);
                checks
                    .push(Checked { name: domain.name.clone(), condition: Expr::condition(kind) });
            }
        }
        Ok(checks)
    }

    /// Binds a statement if it is about domains.
    pub(in crate::bind) fn domain_statement(&mut self, node: &Node) -> Result<Option<Body>> {
        let mut body = match (node, as_of_type(node)) {
            (Node::CreateDomainStmt(create), _) => self.create_domain(create),
            (Node::AlterDomainStmt(alter), _) => self.alter_domain(alter),
            (_, Some(of_type)) => Ok(self.schema_statement(&of_type)?.expect("it changes a type")),
            _ => return Ok(None),
        }
        .map_err(|error| error.with_position(0))?;
        let Body::Schema(SchemaChange::UserType(change)) = &mut body else {
            return Ok(Some(body));
        };
        change.says_domain = true;
        for ((schema, name), written) in change.names.iter().zip(&change.specified) {
            let found = self.context.catalog.user_type(schema, name);
            let name = match &change.action {
                UserTypeAction::CreateDomain(..) => continue,
                _ if found.is_none_or(|it| it.ty().is_domain()) => continue,
                UserTypeAction::Drop { .. } | UserTypeAction::Comment(_) => {
                    format!("\"{written}\"")
                }
                _ => written.clone(),
            };
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("{name} is not a domain")));
        }
        Ok(Some(body))
    }

    fn create_domain(&mut self, create: &protobuf::CreateDomainStmt) -> Result<Body> {
        let words = strings_of(&create.domainname);
        let name = self.new_type_name(&words)?;
        let type_name = create.type_name.as_ref().expect("a domain has a base type");
        if self.resolve_type(type_name)?.0 == TypeId::VOID {
            let message = "\"void\" is not a valid base type for a domain";
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        let definition = protobuf::ColumnDef {
            colname: name.1.clone(),
            type_name: Some(type_name.clone()),
            coll_clause: create.coll_clause.clone(),
            ..protobuf::ColumnDef::default()
        };
        let mut base = self.column_definition(&definition, "", &mut Constraints::default())?.column;
        let (mut checks, mut seen) = (Vec::new(), Vec::new());
        for constraint in constraints_of(&create.constraints) {
            let kind = constraint.contype();
            let wrong = match kind {
                ConstrType::ConstrDefault if seen.contains(&kind) => "multiple default expressions",
                ConstrType::ConstrNull if base.not_null => "conflicting NULL/NOT NULL constraints",
                ConstrType::ConstrNotnull if seen.contains(&ConstrType::ConstrNull) => {
                    "conflicting NULL/NOT NULL constraints"
                }
                ConstrType::ConstrUnique => "unique constraints not possible for domains",
                ConstrType::ConstrPrimary => "primary key constraints not possible for domains",
                ConstrType::ConstrForeign => "foreign key constraints not possible for domains",
                _ => "",
            };
            match kind {
                _ if !wrong.is_empty() => return Err(Error::new(sqlstate::SYNTAX_ERROR, wrong)),
                ConstrType::ConstrDefault => {
                    let text = self.domain_default(constraint.raw_expr.as_deref(), &base)?;
                    base.default = text.map(ColumnDefault::Expression);
                }
                ConstrType::ConstrNull | ConstrType::ConstrNotnull => {
                    base.not_null = kind == ConstrType::ConstrNotnull;
                }
                _ => checks.push(self.domain_check(constraint, &base, &checks)?),
            }
            seen.push(kind);
        }
        let action = UserTypeAction::CreateDomain(Box::new(base), checks);
        Ok(change(vec![(name, words.join("."))], action))
    }

    fn domain_default(
        &mut self,
        value: Option<&protobuf::Node>,
        base: &Column,
    ) -> Result<Option<String>> {
        let text = inner(value).map(|value| self.default_text(value, base)).transpose()?.flatten();
        text.as_deref().map_or(Ok(()), refuse_routines).map(|()| text)
    }

    /// A new CHECK constraint of the domain whose name `base` has.
    fn domain_check(
        &mut self,
        constraint: &protobuf::Constraint,
        base: &Column,
        others: &[Check],
    ) -> Result<Check> {
        let node = inner(constraint.raw_expr.as_deref());
        let node = node.filter(|_| constraint.contype() == ConstrType::ConstrCheck);
        let node =
            node.ok_or_else(|| Error::unsupported("a domain constraint other than CHECK"))?;
        let (condition, shown) = self.kept_condition(&table_of(base, "value"), node)?;
        refuse_routines(&condition)?;
        let is_taken = |name: &str| others.iter().any(|other| other.name == name);
        if is_taken(&constraint.conname) {
            let (name, domain) = (&constraint.conname, &base.name);
            let message = format!("constraint \"{name}\" for domain \"{domain}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
        }
        let labels = (0..).map(|n| if n == 0 { "check".to_owned() } else { format!("check{n}") });
        let generated = labels.map(|label| object_name(&base.name, "", &label));
        let mut names = [constraint.conname.clone()].into_iter().chain(generated);
        let name = names.find(|it| !it.is_empty() && !is_taken(it)).expect("some number is free");
        Ok(Check { oid: 0, name, condition, shown, is_not_valid: constraint.skip_validation })
    }

    fn alter_domain(&mut self, alter: &protobuf::AlterDomainStmt) -> Result<Body> {
        let words = strings_of(&alter.type_name);
        let name = self.changed_type(&words, |it| format!("{it} is not a domain"))?;
        let Some(bound) = self.context.catalog.user_type(&name.0.0, &name.0.1).cloned() else {
            let message = format!("type \"{}\" does not exist", name.1);
            return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
        };
        let Some(base) = bound.base() else {
            let message = format!("{} is not a domain", self.type_name(bound.ty()));
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        };
        let base = Column { name: bound.name.clone(), ..base.clone() };
        let action = match (alter.subtype.as_str(), inner(alter.def.as_deref())) {
            ("T", _) => DomainAction::SetDefault(self.domain_default(alter.def.as_deref(), &base)?),
            (kind @ ("N" | "O"), _) => DomainAction::SetNotNull(kind == "O"),
            ("X", _) => DomainAction::DropCheck(alter.name.clone(), alter.missing_ok),
            ("V", _) => DomainAction::Validate(alter.name.clone()),
            (_, Some(Node::Constraint(it))) => {
                DomainAction::AddCheck(self.domain_check(it, &base, &bound.checks)?)
            }
            _ => return Err(Error::unsupported("ALTER DOMAIN of this form")),
        };
        let users: Vec<_> =
            AlterDomain::users_of(bound.oid, self.context.catalog).cloned().collect();
        let steps = users.iter().flat_map(|table| validating(&bound, &action, table)).collect();
        let alter = Box::new(AlterDomain { bound, users, action, steps });
        Ok(change(vec![name], UserTypeAction::AlterDomain(alter)))
    }
}

/// Refuses a stored expression that calls a routine, since dropping that would not find the domain.
fn refuse_routines(text: &str) -> Result<()> {
    if phantom_types::kept_calls(text).is_empty() {
        return Ok(());
    }
    Err(Error::unsupported("a user-defined function in a domain"))
}
