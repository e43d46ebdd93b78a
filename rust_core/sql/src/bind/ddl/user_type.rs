//! Enum types: resolves their names and labels, and binds CREATE, ALTER and DROP TYPE.
//!
//! Labels are resolved in the statement's catalog snapshot, so the statement depends on their
//! types. In a view, labels keep the meaning that they had at its creation. A table's stored
//! expressions refer to types and labels by number.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DropBehavior};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::Expr;
use phantom_query::catalog::{UserType, ViewType};
use phantom_types::{
    Array, Column, Datum, ENUM_IN, FIRST_USER_OID, KEPT_SCHEMA, Label, NO_TYPMOD, TypeId, format,
    is_temporary, quoted,
};

use super::constants::is_stored;
use crate::bind::access::may_use;
use crate::bind::names::qualified;
use crate::bind::temporary::refuse_moves;
use crate::bind::{Binder, inner, strings_of, unsupported};
use crate::schema::{SchemaChange, TableName, UserTypeAction, UserTypeChange};
use crate::statement::Body;

/// PostgreSQL's limit on the length of a label, in bytes.
const LABEL_BYTES_MAX: usize = 63;

impl Binder<'_> {
    /// Resolves the name of an enum type, or of its array type; `None` if there is no such type.
    pub(in crate::bind) fn type_of_user(
        &mut self,
        schema: Option<&str>,
        name: &str,
        location: i32,
    ) -> Option<TypeId> {
        if schema == Some(KEPT_SCHEMA) {
            let ty = TypeId(name.parse().ok().filter(|oid| *oid >= FIRST_USER_OID)?);
            return self.context.catalog.has_type(ty).then_some(ty);
        }
        if let Some(view) = self.views.last().and_then(|table| table.view.as_ref()) {
            let is_it = |it: &&ViewType| schema == Some(&*it.schema) && it.name == name;
            if let Some(seen) = view.types.iter().find(is_it) {
                let ty = TypeId(seen.oid);
                self.note(|notes| notes.types.extend([(location, ty)]));
                return Some(ty);
            }
        }
        let found = match schema {
            Some(schema) => self.user_type_in(schema, name)?,
            None if is_stored(self) && TypeId::of_extension(name).is_some() => return None,
            None => self.user_type_on_path(name)?,
        };
        if let (None, true, Ok(at)) = (schema, self.views.is_empty(), usize::try_from(location)) {
            let of = self.context.catalog.user_type_by_oid(found.user_type()?.0)?;
            self.unqualified.push((at, of.schema.clone()));
        }
        self.rest_on(found);
        Some(found)
    }

    fn user_type_in(&self, schema: &str, name: &str) -> Option<TypeId> {
        let find = |name: &str| self.context.catalog.user_type(schema, name).map(|it| it.ty());
        find(name).or_else(|| find(name.strip_prefix('_')?)?.array())
    }

    fn user_type_on_path(&self, name: &str) -> Option<TypeId> {
        for schema in self.context.settings.path().iter() {
            if let Some(found) = self.user_type_in(schema, name).filter(|_| may_use(self, schema)) {
                return Some(found);
            }
            self.looked_for((UserType::names_of(schema), name.to_owned()));
        }
        None
    }

    /// Records that the statement depends on an enum type, so that changing the type invalidates
    /// it.
    pub(in crate::bind) fn rest_on(&mut self, ty: TypeId) {
        let found = ty.user_type().and_then(|of| self.context.catalog.user_type_by_oid(of.0));
        if let Some(found) = found.filter(|found| !self.types.contains(found)) {
            self.types.push(Arc::clone(found));
        }
    }

    /// A type's name in messages.
    pub(in crate::bind) fn type_name(&self, ty: TypeId) -> String {
        self.called_with(ty, NO_TYPMOD)
    }

    /// A type's name in messages, with its modifier.
    pub(in crate::bind) fn called_with(&self, ty: TypeId, typmod: i32) -> String {
        let found = ty.user_type().and_then(|of| self.context.catalog.user_type_by_oid(of.0));
        let Some(of) = found else {
            let is_plain = typmod == NO_TYPMOD || ty.user_type().is_some();
            return if is_plain { unsupported::shown(ty).to_owned() } else { ty.format(typmod) };
        };
        let is_visible = self.user_type_on_path(&of.name) == Some(of.ty());
        let schema = if is_visible { String::new() } else { quoted(&of.schema) + "." };
        let array = if ty.is_array() { "[]" } else { "" };
        format!("{schema}{}{array}", quoted(&of.name))
    }

    /// An enum type's labels. Inside a view, these are the labels as of its creation.
    fn labels(&mut self, ty: TypeId) -> Arc<[Label]> {
        let view = self.views.last().and_then(|table| table.view.as_ref());
        if let Some(seen) = view.and_then(|view| view.types.iter().find(|it| it.oid == ty.0)) {
            let label = |(position, text): &(u32, String)| Label {
                oid: 0,
                position: *position,
                text: text.clone(),
            };
            return seen.labels.iter().map(label).collect();
        }
        self.rest_on(ty);
        let found = self.context.catalog.user_type_by_oid(ty.0);
        found.map(|it| Arc::clone(&it.labels)).unwrap_or_default()
    }

    /// Binds a literal of an enum type or an enum array. With `is_kept`, it comes from a stored
    /// expression, where labels are written as positions.
    ///
    /// # Errors
    /// `22P02` for an unknown label.
    pub(in crate::bind) fn label(&mut self, ty: TypeId, text: &str, is_kept: bool) -> Result<Expr> {
        let of = ty.user_type().expect("the type is an enum");
        let labels = self.labels(of);
        let find = |text: &str| {
            let by_position = |label: &Label| text.parse() == Ok(label.position);
            let is_it =
                |label: &&Label| if is_kept { by_position(label) } else { label.text == text };
            labels.iter().find(is_it).map(|label| Datum::Registered(of, label.position))
        };
        let found = |text: &str| {
            find(text).ok_or_else(|| {
                let message =
                    format!("invalid input value for enum {}: \"{text}\"", self.type_name(of));
                Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_routine(ENUM_IN)
            })
        };
        if !ty.is_array() {
            return Ok(Expr::constant(found(text)?, ty));
        }
        let read = format::read_literal(TypeId::TEXT_ARRAY, NO_TYPMOD, text, self.context.eval)?;
        let (Datum::Array(texts), _) = read else { unreachable!("an array was read") };
        let mut elements = Column::with_capacity(of, texts.len());
        for at in 0..texts.len() {
            match texts.elements().datum(at) {
                Datum::Text(text) => elements.push(&found(&text)?),
                _ => elements.push(&Datum::Null),
            }
        }
        let array = Array::new(ty, texts.dimensions().to_vec(), elements)?;
        Ok(Expr::constant(Datum::Array(array.into()), ty))
    }

    /// The current state of the enum types that a new view uses.
    pub(super) fn seen_types(&self) -> Vec<ViewType> {
        let seen = |of: &Arc<UserType>| ViewType {
            schema: of.schema.clone(),
            name: of.name.clone(),
            oid: of.oid,
            labels: of.labels.iter().map(|it| (it.position, it.text.clone())).collect(),
        };
        self.types.iter().map(seen).collect()
    }
}

/// Whether a type is named by its OID, as in stored expressions.
pub(in crate::bind) fn is_kept(name: &protobuf::TypeName) -> bool {
    matches!(strings_of(&name.names).as_slice(), [KEPT_SCHEMA, _])
}

impl Binder<'_> {
    /// Binds a statement if it is about enumerated types.
    pub(in crate::bind) fn type_statement(&mut self, node: &Node) -> Result<Option<Body>> {
        match node {
            Node::CreateEnumStmt(create) => self.create_type(create).map(Some),
            Node::CompositeTypeStmt(create) => self.create_composite(create).map(Some),
            Node::AlterEnumStmt(alter) => self.alter_labels(alter).map(Some),
            _ => Ok(None),
        }
    }

    fn create_type(&self, create: &protobuf::CreateEnumStmt) -> Result<Body> {
        let words = strings_of(&create.type_name);
        let name = self.new_type_name(&words)?;
        let labels: Vec<String> = strings_of(&create.vals).into_iter().map(str::to_owned).collect();
        labels.iter().try_for_each(|label| check_label(label))?;
        Ok(change(vec![(name, words.join("."))], UserTypeAction::Create(labels)))
    }

    /// The schema and name of a new type.
    pub(super) fn new_type_name(&self, words: &[&str]) -> Result<TableName> {
        let (schema, name) = qualified(words, self.database())?;
        let range = protobuf::RangeVar {
            schemaname: schema.unwrap_or_default().to_owned(),
            relname: name.to_owned(),
            location: -1,
            ..protobuf::RangeVar::default()
        };
        let name = (self.creation_schema(&range)?, name.to_owned());
        if is_temporary(&name.0) {
            return Err(Error::unsupported("a temporary type"));
        }
        Ok(name)
    }

    fn alter_labels(&self, alter: &protobuf::AlterEnumStmt) -> Result<Body> {
        let words = strings_of(&alter.type_name);
        let name = self.changed_type(&words, |it| format!("{it} is not an enum"))?;
        let found = self.context.catalog.user_type(&name.0.0, &name.0.1);
        if let Some(other) = found.filter(|it| !it.ty().is_enum()) {
            let message = format!("{} is not an enum", self.type_name(other.ty()));
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        check_label(&alter.new_val)?;
        let (old, label) = (alter.old_val.clone(), alter.new_val.clone());
        let action = if old.is_empty() {
            let beside = alter.new_val_neighbor.clone();
            let beside = (!beside.is_empty()).then_some((beside, alter.new_val_is_after));
            let if_not_exists = alter.skip_if_new_val_exists;
            UserTypeAction::AddLabel { label, beside, if_not_exists }
        } else {
            UserTypeAction::RenameLabel([old, label])
        };
        Ok(change(vec![name], action))
    }

    /// Binds ALTER TYPE and COMMENT ON TYPE. The grammar gives the name as a list or as a type
    /// name.
    pub(super) fn change_type(
        &self,
        object: Option<&protobuf::Node>,
        action: UserTypeAction,
    ) -> Result<Body> {
        let words = match inner(object) {
            Some(Node::List(list)) => strings_of(&list.items),
            Some(Node::TypeName(name)) => strings_of(&name.names),
            _ => return Err(Error::unsupported("ALTER TYPE without a type name")),
        };
        if let UserTypeAction::SetSchema(schema) = &action {
            refuse_moves(schema)?;
            self.check_schema(schema)?;
        }
        let name = self.changed_type(&words, |it| format!("{it} is a table's row type"))?;
        Ok(change(vec![name], action))
    }

    pub(in crate::bind) fn drop_types(&self, drop: &protobuf::DropStmt) -> Result<Body> {
        let mut names = Vec::with_capacity(drop.objects.len());
        for object in &drop.objects {
            let Some(Node::TypeName(name)) = inner(Some(object)) else { continue };
            let words = strings_of(&name.names);
            let refused = |what: &str, by: &str| {
                let message = format!("cannot drop type {what} because {by}");
                Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
            };
            let found = match (self.changed(&words), words.as_slice()) {
                (Err(error), [.., schema, name])
                    if drop.missing_ok && error.sqlstate == sqlstate::INVALID_SCHEMA_NAME =>
                {
                    Found::Named((((*schema).to_owned(), (*name).to_owned()), words.join(".")))
                }
                (found, _) => found?,
            };
            names.push(match found {
                Found::Named(name) => name,
                Found::Systems(ty) => {
                    let by = "it is required by the database system";
                    return Err(refused(ty.sql_name(), by));
                }
                Found::Table(table) => {
                    return Err(refused(&table, &format!("table {table} requires it"))
                        .with_hint(format!("You can drop table {table} instead.")));
                }
                Found::Array(element) => {
                    return Err(refused(
                        &format!("{element}[]"),
                        &format!("type {element} requires it"),
                    )
                    .with_hint(format!("You can drop type {element} instead.")));
                }
            });
        }
        let cascades = drop.behavior() == DropBehavior::DropCascade;
        let if_exists = drop.missing_ok;
        Ok(change(names, UserTypeAction::Drop { if_exists, cascades }))
    }

    /// The type that ALTER or COMMENT names, which need not exist.
    ///
    /// # Errors
    /// `42809` for a type that is not an enum. `of_table` builds the message for a built-in type or
    /// a table's row type.
    pub(super) fn changed_type(
        &self,
        words: &[&str],
        of_table: impl Fn(&str) -> String,
    ) -> Result<(TableName, String)> {
        let wrong = |message: String| Error::new(sqlstate::WRONG_OBJECT_TYPE, message);
        match self.changed(words)? {
            Found::Named(name) => Ok(name),
            Found::Systems(ty) => Err(wrong(of_table(ty.sql_name()))),
            Found::Table(table) => {
                let error = wrong(of_table(&table));
                let is_row = error.message.ends_with("row type");
                Err(if is_row { error.with_hint("Use ALTER TABLE instead.") } else { error })
            }
            Found::Array(element) => {
                let message = format!("cannot alter array type {element}[]");
                Err(wrong(message).with_hint(format!(
                    "You can alter type {element}, which will alter the array type as well."
                )))
            }
        }
    }

    fn changed(&self, words: &[&str]) -> Result<Found> {
        let (schema, name) = qualified(words, self.database())?;
        let of_system =
            TypeId::from_name(name).filter(|_| schema.is_none_or(|it| it == "pg_catalog"));
        if let Some(ty) = of_system {
            return Ok(Found::Systems(ty));
        }
        if let Some(schema) = schema {
            self.check_schema(schema)?;
        }
        let catalog = self.context.catalog;
        let found = match schema {
            Some(schema) => self.user_type_in(schema, name),
            None => self.user_type_on_path(name),
        };
        let of = found.and_then(|ty| catalog.user_type_by_oid(ty.user_type()?.0));
        if let (Some(of), Some(ty)) = (of, found) {
            if ty.is_array() {
                return Ok(Found::Array(self.type_name(of.ty())));
            }
            return Ok(Found::Named(((of.schema.clone(), of.name.clone()), words.join("."))));
        }
        let table = self.relation(schema.unwrap_or_default(), name);
        if let Some(table) = table.filter(|table| table.sequence.is_none()) {
            return Ok(Found::Table(table.name.clone()));
        }
        let first = || self.path().first().map_or("public", |first| first).to_owned();
        let schema = schema.map_or_else(first, str::to_owned);
        Ok(Found::Named(((schema, name.to_owned()), words.join("."))))
    }
}

/// The kind of object that a name in ALTER or DROP TYPE resolves to.
enum Found {
    /// An enum type, or an unknown name: the qualified name, and the name as written.
    Named((TableName, String)),
    /// A built-in type.
    Systems(TypeId),
    /// A table's row type.
    Table(String),
    /// The array type of an enum.
    Array(String),
}

pub(super) fn change(names: Vec<(TableName, String)>, action: UserTypeAction) -> Body {
    let (names, specified) = names.into_iter().unzip();
    let change = UserTypeChange { names, specified, action, says_domain: false };
    Body::Schema(SchemaChange::UserType(Box::new(change)))
}

/// # Errors
/// `42602` for a label that is too long.
fn check_label(label: &str) -> Result<()> {
    if label.len() <= LABEL_BYTES_MAX {
        return Ok(());
    }
    Err(Error::new(sqlstate::INVALID_NAME, format!("invalid enum label \"{label}\""))
        .with_detail(format!("Labels must be {LABEL_BYTES_MAX} bytes or less.")))
}
