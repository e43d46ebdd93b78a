//! Finds users' types and the labels of enum types, and names types in messages.

use pg_query::protobuf;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{UserType, ViewType};
use phantom_ir::bound::Expr;
use phantom_parser::unsupported;
use phantom_types::{
    Array, Column, Datum, ENUM_IN, FIRST_USER_OID, Label, NO_TYPMOD, STORED_TYPE_SCHEMA, TypeId,
    format, quoted,
};

use crate::bind::access::may_use;
use crate::bind::routines::bound_names;
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::type_usage;
use crate::bind::{BindContext, Binder, Resolver, strings_of};

impl BindContext<'_> {
    /// The user-defined type with a qualified name.
    pub fn user_type_in(&self, schema: &str, name: &str) -> Option<TypeId> {
        let catalog = self.catalog;
        let array = || catalog.user_type_by_oid(catalog.array_element(schema, name)?)?.ty().array();
        catalog.user_type(schema, name).map(|user_type| user_type.ty()).or_else(array)
    }
}

impl Resolver<'_> {
    /// The first user-defined type of a name on the search path.
    pub fn user_type_on_path(self, name: &str) -> Option<TypeId> {
        for schema in self.context.settings.path().iter() {
            if let Some(found) =
                self.context.user_type_in(schema, name).filter(|_| may_use(self, schema))
            {
                return Some(found);
            }
            self.record_lookup((UserType::names_of(schema), name.to_owned()));
        }
        None
    }

    /// A type's name in messages.
    pub fn type_name(self, ty: TypeId) -> String {
        self.type_name_with_modifier(ty, NO_TYPMOD)
    }

    /// A type's name in messages, with its modifier.
    pub fn type_name_with_modifier(self, ty: TypeId, typmod: i32) -> String {
        let found =
            ty.user_type().and_then(|user_type| self.context.catalog.user_type_by_oid(user_type.0));
        let Some(user_type) = found else {
            let is_plain = typmod == NO_TYPMOD || ty.user_type().is_some();
            return if is_plain { unsupported::shown(ty).to_owned() } else { ty.format(typmod) };
        };
        let is_visible = self.user_type_on_path(&user_type.name) == Some(user_type.ty());
        let schema = if is_visible { String::new() } else { quoted(&user_type.schema) + "." };
        let array = if ty.is_array() { "[]" } else { "" };
        format!("{schema}{}{array}", quoted(&user_type.name))
    }
}

impl Binder<'_> {
    /// Resolves the name of an enum type, or of its array type; `None` if there is no such type.
    pub(crate) fn type_of_user(
        &mut self,
        schema: Option<&str>,
        name: &str,
        location: i32,
    ) -> Option<TypeId> {
        // A stored expression names a type by its OID.
        if schema == Some(STORED_TYPE_SCHEMA) && (location < 0 || type_usage::may_name_by_oid(self))
        {
            let ty = TypeId(name.parse().ok().filter(|oid| *oid >= FIRST_USER_OID)?);
            type_usage::note(self, ty);
            return self.context.catalog.has_type(ty).then_some(ty);
        }

        // A view keeps the types that it resolved when it was created.
        if let Some(view) = self.source.views.last().and_then(|table| table.view.as_ref()) {
            let seen = |name: &str| {
                let has_name =
                    |seen: &&ViewType| schema == Some(&*seen.schema) && seen.name == name;
                view.types.iter().find(has_name).map(|seen| TypeId(seen.oid))
            };
            // The name of an array is that of its element, after one or more underscores.
            let mut elements =
                std::iter::successors(name.strip_prefix('_'), |rest| rest.strip_prefix('_'));
            if let Some(ty) = seen(name).or_else(|| elements.find_map(seen)?.array()) {
                self.note_for_printing(|notes| notes.types.extend([(location, ty)]));
                return Some(ty);
            }
        }

        // Otherwise search the catalog, and record the schema of an unqualified name.
        let found = match schema {
            Some(schema) => self.context.user_type_in(schema, name)?,
            None if is_stored(&self.source) && TypeId::of_extension(name).is_some() => return None,
            None => self.resolver().user_type_on_path(name)?,
        };
        if let (None, true, Ok(at)) =
            (schema, self.source.views.is_empty(), usize::try_from(location))
        {
            let user_type = self.context.catalog.user_type_by_oid(found.user_type()?.0)?;
            self.definition.unqualified.push((at, user_type.schema.clone()));
        }
        self.dependencies.add_type(self.context.catalog, found);
        bound_names::note_type(self, found);
        type_usage::note(self, found);
        Some(found)
    }

    /// An enum type's labels. Inside a view, these are the labels as of its creation.
    pub(crate) fn labels(&mut self, ty: TypeId) -> Arc<[Label]> {
        let view = self.source.views.last().and_then(|table| table.view.as_ref());
        if let Some(seen) = view.and_then(|view| view.types.iter().find(|seen| seen.oid == ty.0)) {
            let label = |(position, text): &(u32, String)| Label {
                oid: 0,
                position: *position,
                text: text.clone(),
            };
            return seen.labels.iter().map(label).collect();
        }
        self.dependencies.add_type(self.context.catalog, ty);
        let found = self.context.catalog.user_type_by_oid(ty.0);
        found.map_or_default(|user_type| Arc::clone(&user_type.labels))
    }

    /// Binds a literal of an enum type or an enum array. With `is_stored`, it comes from a stored
    /// expression, where labels are written as positions.
    ///
    /// # Errors
    /// `22P02` for an unknown label.
    pub(crate) fn label(&mut self, ty: TypeId, text: &str, is_stored: bool) -> Result<Expr> {
        let enum_type = ty.user_type().expect("the type is an enum");
        let labels = self.labels(enum_type);
        let find = |text: &str| {
            let by_position = |label: &Label| text.parse() == Ok(label.position);
            let is_match =
                |label: &&Label| if is_stored { by_position(label) } else { label.text == text };
            labels.iter().find(is_match).map(|label| Datum::Registered(enum_type, label.position))
        };
        let find_or_fail = |text: &str| {
            bound_names::note_labels(self, enum_type, text);
            find(text).ok_or_else(|| {
                let message = format!(
                    "invalid input value for enum {}: \"{text}\"",
                    self.type_name(enum_type)
                );
                Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_routine(ENUM_IN)
            })
        };

        if !ty.is_array() {
            return Ok(Expr::constant(find_or_fail(text)?, ty));
        }

        // Parse an array as text, then look up each element.
        let read = format::read_literal(TypeId::TEXT_ARRAY, NO_TYPMOD, text, self.context.eval)?;
        let (Datum::Array(texts), _) = read else { unreachable!("an array was read") };
        let mut elements = Column::with_capacity(enum_type, texts.len());
        for at in 0..texts.len() {
            match texts.elements().datum(at) {
                Datum::Text(text) => elements.push(&find_or_fail(&text)?),
                _ => elements.push(&Datum::Null),
            }
        }
        let array = Array::new(ty, texts.dimensions().to_vec(), elements)?;
        Ok(Expr::constant(Datum::Array(array.into()), ty))
    }
}

/// Whether a type is named by its OID, as in stored expressions.
pub(crate) fn is_named_by_oid(name: &protobuf::TypeName) -> bool {
    matches!(strings_of(&name.names).as_slice(), [STORED_TYPE_SCHEMA, _])
}
