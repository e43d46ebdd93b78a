//! The calls through which a collation orders values.

use std::borrow::Cow;

use phantom_functions::catalog::{SORT_KEY, VALUE_OF_SORT_KEY};
use phantom_text::collator::Collator;
use phantom_types::{Datum, TypeId};

use super::{Expr, ExprKind};

impl Expr {
    /// Replaces the value with its sort key, unless it is one.
    pub fn collate(&mut self, collator: &Collator) {
        if self.as_sort_key().is_none() {
            let value = std::mem::replace(self, Self::null(self.ty));
            *self = Self::call(SORT_KEY, vec![value, Self::rules_of(collator)], self.ty);
        }
    }

    /// Replaces the sort key of a deterministic collator with its value.
    pub fn uncollate(&mut self) {
        let key = std::mem::replace(self, Self::null(self.ty));
        *self = Self { typmod: key.typmod, ..Self::call(VALUE_OF_SORT_KEY, vec![key], self.ty) };
    }

    /// This operand as EXPLAIN prints it. A constant that is compared with a sort key is a folded one.
    pub(super) fn shown_beside(&self, other: &Self) -> Cow<'_, Self> {
        match (&self.kind, other.as_sort_key()) {
            (ExprKind::Const(Datum::Text(key)), Some(_)) if !Collator::text_of(key).is_empty() => {
                Cow::Owned(Self::constant(Datum::text(Collator::text_of(key)), self.ty))
            }
            _ => Cow::Borrowed(self),
        }
    }

    /// The argument by which a call names a collator.
    pub fn rules_of(collator: &Collator) -> Self {
        Self::constant(Datum::text(collator.rules()), TypeId::TEXT)
    }

    /// The value and the collator's rules, if this is a sort key.
    pub fn as_sort_key(&self) -> Option<(&Self, &str)> {
        let ExprKind::Call(SORT_KEY, arguments) = &self.kind else { return None };
        let [value, Self { kind: ExprKind::Const(rules), .. }] = &arguments[..] else {
            return None;
        };
        Some((value, rules.as_str()?))
    }
}
