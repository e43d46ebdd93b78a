//! The values of a routine's variables, and assignments to them.
//!
//! An assignment converts all its values before it stores any. It can therefore wait for a cast, and be repeated.

use phantom_base::sync::Arc;
use phantom_base::{Error, Set, sqlstate};
use phantom_ir::bound::Expr;
use phantom_statement::ResultColumn;
use phantom_statement::routine::program::Target;
use phantom_statement::routine::{Fields, LoadedRoutine, Shape, field, no_field, not_assigned};
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId, record};

use super::domain_nulls;
use crate::context::{Context, Step, Stop};
use crate::shortcut::{Words, word_of};

/// The limit on the elements that one assignment adds to an array. Other sessions wait meanwhile.
const ADDED_MAX: usize = 1 << 20;

fn check_growth(added: usize) -> Result<(), Error> {
    if added <= ADDED_MAX {
        return Ok(());
    }
    let message = format!("an assignment can add at most {ADDED_MAX} elements to an array");
    Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
        .with_hint("Create the array with array_fill."))
}

/// The fields of a composite type; `None` for other types.
pub(super) fn fields_of_composite(ty: TypeId, cx: &Context<'_>) -> Option<Fields> {
    let attributes =
        ty.is_composite().then(|| cx.host.settings().format().names.attributes(ty))??;
    Some(
        attributes
            .iter()
            .map(|attribute| field(&attribute.name, attribute.ty, attribute.typmod))
            .collect(),
    )
}

/// The value of a variable or of an expression.
#[derive(Clone, Debug)]
pub(super) enum Value {
    Scalar(Datum, TypeId),
    /// A row, or NULL as a row of these fields.
    Row(Fields, Option<Vec<Datum>>),
    /// A record that has no fields yet.
    Unassigned,
}

impl Value {
    /// NULL, in a declared type.
    pub fn null(declared: Option<&Shape>) -> Self {
        match declared {
            Some(Shape::Scalar(ty, _)) => Self::Scalar(Datum::Null, *ty),
            Some(Shape::Row(fields)) => Self::Row(Arc::clone(fields), None),
            Some(Shape::Unassigned) | None => Self::Unassigned,
        }
    }

    pub fn text(text: &str) -> Self {
        Self::Scalar(Datum::text(text), TypeId::TEXT)
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Scalar(Datum::Null, _) | Self::Row(_, None) | Self::Unassigned)
    }

    pub fn shape(&self) -> Shape {
        match self {
            Self::Scalar(_, ty) => Shape::of(*ty),
            Self::Row(fields, _) => Shape::Row(Arc::clone(fields)),
            Self::Unassigned => Shape::Unassigned,
        }
    }

    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Scalar(value, _) => value.heap_bytes(),
            Self::Row(_, values) => values.iter().flatten().map(Datum::heap_bytes).sum(),
            Self::Unassigned => 0,
        }
    }

    /// Its text form; `None` for NULL.
    pub fn shown(&self, cx: &Context<'_>) -> Option<String> {
        let field = |value: &Datum| {
            let text = if value.is_null() { return String::new() } else { cx.text_of(value) };
            if !text.is_empty()
                && !text.contains(|c: char| "\"\\(),".contains(c) || c.is_ascii_whitespace())
            {
                return text;
            }
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
        };
        match self {
            Self::Row(_, Some(values)) => {
                Some(format!("({})", values.iter().map(field).collect::<Vec<_>>().join(",")))
            }
            Self::Scalar(value, _) if !value.is_null() => Some(cx.text_of(value)),
            _ => None,
        }
    }

    /// Converts it to a type with a modifier. A row goes by way of its text.
    #[inline]
    pub fn to_scalar(&self, to: (TypeId, i32), cx: &mut Context<'_>) -> Step<Datum> {
        match self {
            Self::Scalar(value, ty) => cx.convert(value.clone(), *ty, to),
            Self::Row(..) if to.0.is_composite() => self.packed(to.0, cx),
            Self::Row(_, None) if to.0 == TypeId::RECORD => Ok(Datum::Null),
            Self::Row(fields, Some(values)) if to.0 == TypeId::RECORD => {
                let (types, names): (Vec<_>, Vec<_>) =
                    fields.iter().map(|field| (field.ty, field.name.as_str())).unzip();
                let names = if names.contains(&"") { &[] } else { names.as_slice() };
                Ok(record::pack(to.0, &types, values, names)?)
            }
            row => cx.convert(
                row.shown(cx).map_or(Datum::Null, |text| Datum::text(&text)),
                TypeId::TEXT,
                to,
            ),
        }
    }

    /// Converts a row to a composite type.
    fn packed(&self, ty: TypeId, cx: &mut Context<'_>) -> Step<Datum> {
        let Some(fields) = fields_of_composite(ty, cx) else {
            return Err(Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("type with OID {} does not exist", ty.0),
            )
            .into());
        };
        let Some(values) = self.to_row(&fields, cx)? else { return Ok(Datum::Null) };
        let types: Vec<TypeId> = fields.iter().map(|field| field.ty).collect();
        Ok(record::pack(ty, &types, &values, &[])?)
    }

    /// Converts it to a type without a modifier.
    pub fn to(&self, ty: TypeId, cx: &mut Context<'_>) -> Step<Datum> {
        self.to_scalar((ty, NO_TYPMOD), cx)
    }

    /// The fields of a value of a composite type or of `record`, as a row; `None` for other values.
    pub fn expanded(&self, cx: &Context<'_>) -> Step<Option<Self>> {
        let Self::Scalar(value, ty) = self else { return Ok(None) };
        if let Datum::Packed(TypeId::RECORD, bytes) = value {
            let (types, values): (Vec<_>, _) = record::unpack(bytes).into_iter().unzip();
            return Ok(Some(Self::Row(
                types.into_iter().map(|ty| field("", ty, NO_TYPMOD)).collect(),
                Some(values),
            )));
        }
        let Some(fields) = fields_of_composite(*ty, cx) else { return Ok(None) };
        let values = match value {
            Datum::Packed(_, bytes) => {
                Some(record::unpack_as(bytes, fields.iter().map(|field| field.ty))?)
            }
            _ => None,
        };
        Ok(Some(Self::Row(fields, values)))
    }

    /// Converts it to a row of these fields; `None` for NULL.
    pub fn to_row(
        &self,
        fields: &[ResultColumn],
        cx: &mut Context<'_>,
    ) -> Step<Option<Vec<Datum>>> {
        match self {
            Self::Row(source, Some(values)) => converted((source, values), fields, cx).map(Some),
            _ if self.is_null() => Ok(None),
            _ => {
                if let Some(row) = self.expanded(cx)? {
                    return row.to_row(fields, cx);
                }
                let message = "cannot assign non-composite value to a row variable";
                Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).into())
            }
        }
    }
}

/// Converts a row to other fields, by position. Missing values become NULL, and extra ones are dropped.
pub(super) fn converted(
    (source, values): (&[ResultColumn], &[Datum]),
    fields: &[ResultColumn],
    cx: &mut Context<'_>,
) -> Step<Vec<Datum>> {
    let mut given = source.iter().zip(values);
    let value = |field: &ResultColumn| match given.next() {
        Some((source, value)) if (source.ty, source.typmod) == (field.ty, field.typmod) => {
            Ok(value.clone())
        }
        Some((source, value)) => cx.convert(value.clone(), source.ty, (field.ty, field.typmod)),
        None => Ok(Datum::Null),
    };
    fields.iter().map(value).collect()
}

/// The variables of one call.
pub(super) struct Variables {
    loaded: Arc<LoadedRoutine>,
    pub values: Vec<Value>,
    /// The arguments that had their domains already, by slot. They are not checked again, even as a result:
    /// an outer join gives NULL, and a constraint can be NOT VALID.
    given: Vec<(usize, Datum)>,
    /// The result columns that have been given a NULL of a type without a domain.
    converted_nulls: Set<usize>,
}

/// A converted value with its destination: a slot, and the position of a field.
pub(super) struct Assignment(usize, Option<usize>, Value);

impl Words for Variables {
    #[inline]
    fn word(&self, slot: usize) -> Option<i64> {
        if let Value::Scalar(value, _) = &self.values[slot] { word_of(value) } else { None }
    }
}

impl Variables {
    /// All variables with the value NULL.
    pub fn new(loaded: Arc<LoadedRoutine>) -> Self {
        Self {
            values: loaded.declared.iter().map(|declared| Value::null(declared.as_ref())).collect(),
            loaded,
            given: Vec::new(),
            converted_nulls: Set::new(),
        }
    }

    /// The type of each variable: the declared one, or else that of its value.
    pub fn shapes(&self) -> Vec<Shape> {
        let both = self.loaded.declared.iter().zip(&self.values);
        both.map(|(declared, value)| declared.clone().unwrap_or_else(|| value.shape())).collect()
    }

    pub fn name(&self, slot: usize) -> &str {
        &self.loaded.program.variables[slot].name
    }

    /// Whether a target takes a whole row.
    pub fn is_row(&self, target: &Target) -> bool {
        target.field.is_none()
            && !matches!(self.loaded.declared[target.slot], Some(Shape::Scalar(ty, _)) if !ty.is_composite())
    }

    /// Sets a variable that the interpreter maintains. The value has its declared type.
    #[inline]
    pub fn set(&mut self, slot: usize, value: Datum) {
        if let Value::Scalar(old, _) = &mut self.values[slot] {
            *old = value;
        }
    }

    /// Converts a value for a variable or its field.
    #[inline]
    pub fn prepare(
        &self,
        (slot, field): (usize, Option<&str>),
        value: &Value,
        cx: &mut Context<'_>,
    ) -> Step<Assignment> {
        // An assignment to a field keeps the rest of the row.
        if let Some(name) = field {
            let composite = self.values[slot].expanded(cx)?;
            let Value::Row(fields, old) = composite.as_ref().unwrap_or(&self.values[slot]) else {
                return Err(not_assigned(self.name(slot)).into());
            };
            let at = fields
                .iter()
                .position(|candidate| candidate.name == name)
                .ok_or_else(|| no_field(self.name(slot), name))?;
            let mut value = value.to_scalar((fields[at].ty, fields[at].typmod), cx)?;
            if let Some(check) = self.loaded.field_checks.get(&(slot, at)) {
                value = cx.cast(value, check)?;
            }
            if let Value::Scalar(_, ty) = self.values[slot] {
                let mut values = old.clone().unwrap_or_else(|| vec![Datum::Null; fields.len()]);
                values[at] = value;
                let types: Vec<TypeId> = fields.iter().map(|column| column.ty).collect();
                let new = Value::Scalar(record::pack(ty, &types, &values, &[])?, ty);
                return Ok(Assignment(slot, None, self.checked(slot, new, cx)?));
            }
            return Ok(Assignment(slot, Some(at), Value::Scalar(value, fields[at].ty)));
        }

        // Convert the value to the variable's declared type.
        let variable = &self.loaded.program.variables[slot];
        let new = match (&self.loaded.declared[slot], value) {
            (Some(Shape::Scalar(ty, typmod)), _) => {
                Value::Scalar(value.to_scalar((*ty, *typmod), cx)?, *ty)
            }
            (Some(Shape::Row(fields)), _) => {
                Value::Row(Arc::clone(fields), value.to_row(fields, cx)?)
            }
            (_, Value::Scalar(_, ty)) if ty.is_composite() => {
                value.expanded(cx)?.unwrap_or(Value::Unassigned)
            }
            (_, Value::Scalar(datum, _))
                if variable.kind != phantom_statement::routine::program::VariableKind::Inferred =>
            {
                if !datum.is_null() {
                    let message = "cannot assign non-composite value to a record variable";
                    return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).into());
                }
                Value::Unassigned
            }
            _ => value.clone(),
        };

        if let Value::Row(source, _) = value
            && !self.loaded.field_checks.is_empty()
        {
            self.check_fields(slot, source, &new, cx)?;
        }
        if variable.not_null && new.is_null() {
            let message = format!(
                "null value cannot be assigned to variable \"{}\" declared NOT NULL",
                variable.name
            );
            return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message).into());
        }
        Ok(Assignment(slot, None, self.checked(slot, new, cx)?))
    }

    #[inline]
    pub fn store(&mut self, Assignment(slot, field, new): Assignment) {
        match (&mut self.values[slot], field, new) {
            (Value::Row(fields, values), Some(at), Value::Scalar(new, _)) => {
                values.get_or_insert_with(|| vec![Datum::Null; fields.len()])[at] = new;
            }
            (old, _, new) => *old = new,
        }
    }

    #[inline]
    pub fn assign(&mut self, target: &Target, value: &Value, cx: &mut Context<'_>) -> Step {
        let assignment = self.prepare((target.slot, target.field.as_deref()), value, cx)?;
        self.store(assignment);
        Ok(())
    }

    /// The array in a variable or its field, if it can be changed in place: no domain must check it first.
    pub fn array_mut(&mut self, target: &Target) -> Option<&mut Array> {
        let value = match (&mut self.values[target.slot], &target.field) {
            _ if self.loaded.domains.contains_key(&target.slot) => return None,
            (Value::Scalar(value, _), None) => value,
            (Value::Row(fields, Some(values)), Some(name)) => {
                &mut values[fields
                    .iter()
                    .position(|field| field.name == *name && field.domain.is_none())?]
            }
            _ => return None,
        };
        if let Datum::Array(array) = value { Some(Arc::make_mut(array)) } else { None }
    }

    /// Assigns an element of an array. `parts` are the element and its subscripts.
    pub fn assign_element(
        &mut self,
        target: &Target,
        parts: &[Datum],
        cx: &mut Context<'_>,
    ) -> Step {
        if let Some(array) = self.array_mut(target) {
            return Ok(array.assign(&parts[1..], &parts[0], &check_growth)?);
        }
        let (whole, name) = (&self.values[target.slot], self.name(target.slot));
        let composite = whole.expanded(cx)?;
        let (old, ty) = match (composite.as_ref().unwrap_or(whole), &target.field) {
            (Value::Scalar(old, ty), _) => (Some(old), *ty),
            (Value::Row(fields, values), Some(field)) => {
                let at = fields
                    .iter()
                    .position(|candidate| candidate.name == *field)
                    .ok_or_else(|| no_field(name, field))?;
                (values.as_ref().map(|row| &row[at]), fields[at].ty)
            }
            _ => return Err(not_assigned(name).into()),
        };
        let mut array =
            if let Some(Datum::Array(old)) = old { Array::clone(old) } else { Array::empty(ty) };
        array.assign(&parts[1..], &parts[0], &check_growth)?;
        self.assign(target, &Value::Scalar(Datum::Array(array.into()), ty), cx)
    }

    /// Checks the fields of a variable's new row against their domains, unless they had those in `source`.
    fn check_fields(
        &self,
        slot: usize,
        source: &Fields,
        new: &Value,
        cx: &mut Context<'_>,
    ) -> Step {
        let composite = new.expanded(cx)?;
        let Value::Row(fields, Some(values)) = composite.as_ref().unwrap_or(new) else {
            return Ok(());
        };
        // A query without rows leaves only NULLs.
        if values.iter().all(Datum::is_null) {
            return Ok(());
        }
        for (&(_, at), check) in self.loaded.field_checks.range((slot, 0)..(slot + 1, 0)) {
            if source
                .get(at)
                .is_none_or(|field| field.domain.is_none() || field.domain != fields[at].domain)
            {
                cx.cast(values[at].clone(), check)?;
            }
        }
        Ok(())
    }

    /// Checks a value against the domain of its variable, if that has one.
    #[inline]
    fn checked(&self, slot: usize, value: Value, cx: &mut Context<'_>) -> Step<Value> {
        Ok(match (self.loaded.domains.get(&slot), value) {
            (Some(domain), Value::Scalar(value, ty)) => {
                Value::Scalar(self.cast_to_domain(value, domain, cx)?, ty)
            }
            (_, value) => value,
        })
    }

    /// Sets an input parameter. The value has its declared type, or the base type of its domain.
    pub fn pass(&mut self, slot: usize, value: Value, cx: &mut Context<'_>) -> Step {
        self.values[slot] = match &value {
            Value::Scalar(datum, _)
                if !self.loaded.callee.domains.is_empty() && self.loaded.is_given_domain(slot) =>
            {
                self.given.push((slot, datum.clone()));
                value
            }
            _ => self.checked(slot, value, cx)?,
        };
        Ok(())
    }

    /// Records the NULLs among returned rows that a polymorphic result must convert to its domain.
    pub fn note_result<'r>(&mut self, fields: &Fields, rows: impl Iterator<Item = &'r [Datum]>) {
        if self.given.is_empty() {
            return;
        }
        for row in rows {
            let both = fields.iter().zip(row).enumerate();
            let converted =
                both.filter(|(_, (field, value))| field.domain.is_none() && value.is_null());
            self.converted_nulls.extend(converted.map(|(at, _)| at));
        }
    }

    /// Whether NULL in a result column has its domain already, as that of a missing row or of an unassigned output does.
    pub fn is_null_trusted(&self, at: usize, domain: &Expr) -> bool {
        let is_given =
            self.given.iter().any(|(slot, _)| self.loaded.domains.get(slot) == Some(domain));
        is_given && !self.converted_nulls.contains(&at)
            || self.is_given_element(&Datum::Null, domain)
    }

    /// Casts a value to a domain. An argument that had this domain already is not refused.
    pub fn cast_to_domain(&self, value: Datum, domain: &Expr, cx: &mut Context<'_>) -> Step<Datum> {
        let is_same = |(slot, given): &&(usize, Datum)| {
            *given == value && self.loaded.domains.get(slot) == Some(domain)
        };
        match self.given.iter().find(is_same) {
            Some((_, given)) => Ok(given.clone()),
            None => match cx.cast(value.clone(), domain) {
                Err(Stop::Fail(_)) if self.is_given_element(&value, domain) => Ok(value),
                cast => cast,
            },
        }
    }

    /// Whether a subscript of a polymorphic argument, an array of this domain, can give a value.
    fn is_given_element(&self, value: &Datum, domain: &Expr) -> bool {
        let arrays = self.given.iter().filter(|(slot, _)| {
            self.loaded.domains.get(slot).is_none_or(|check| check.ty != domain.ty)
        });
        self.loaded.is_polymorphic_domain(domain) && arrays.map(|(_, argument)| argument).any(|given| {
value.is_null() || matches!(given, Datum::Array(array) if (0..array.len()).any(|at| array.elements().datum(at) == *value))
})
    }

    /// Gives a variable its default, or NULL if it has none.
    pub fn initialize(&mut self, slot: usize, value: Option<&Value>, cx: &mut Context<'_>) -> Step {
        let Some(value) = value else {
            return self.pass(slot, Value::null(self.loaded.declared[slot].as_ref()), cx);
        };
        let assignment = self.prepare((slot, None), value, cx)?;
        self.store(assignment);
        Ok(())
    }

    /// Assigns a row to one row variable, or to a list of targets. Without a row, they become NULL.
    pub fn assign_row(
        &mut self,
        targets: &[Target],
        (fields, row): (&Fields, Option<&[Datum]>),
        cx: &mut Context<'_>,
    ) -> Step {
        if let [target] = targets
            && self.is_row(target)
        {
            let values = row.map_or_else(|| vec![Datum::Null; fields.len()], <[Datum]>::to_vec);
            return self.assign(target, &Value::Row(Arc::clone(fields), Some(values)), cx);
        }
        domain_nulls::check_row(&self.loaded, targets, (fields, row), cx)?;
        let mut assignments = Vec::with_capacity(targets.len());
        for (at, target) in targets.iter().enumerate() {
            let value = row.and_then(|row| row.get(at)).cloned().unwrap_or(Datum::Null);
            let value = Value::Scalar(value, fields.get(at).map_or(TypeId::TEXT, |field| field.ty));
            assignments.push(self.prepare((target.slot, target.field.as_deref()), &value, cx)?);
        }
        for assignment in assignments {
            self.store(assignment);
        }
        Ok(())
    }
}
