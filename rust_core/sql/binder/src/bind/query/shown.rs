//! `pg_settings`, whose rows come from the session and not from the catalog. Each value is a call
//! that the session evaluates when the statement runs.

use pg_query::protobuf;
use phantom_base::Result;
use phantom_catalog::Collation;
use phantom_ir::bound::{Expr, JoinTree, Rows};
use phantom_settings::{description, facts};
use phantom_statement::RAW;
use phantom_types::{Array, Column, Datum, NO_TYPMOD, TypeId};

use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, DeclaredType};

const COLUMNS: [(&str, TypeId); 17] = [
    ("name", TypeId::TEXT),
    ("setting", TypeId::TEXT),
    ("unit", TypeId::TEXT),
    ("category", TypeId::TEXT),
    ("short_desc", TypeId::TEXT),
    ("extra_desc", TypeId::TEXT),
    ("context", TypeId::TEXT),
    ("vartype", TypeId::TEXT),
    ("source", TypeId::TEXT),
    ("min_val", TypeId::TEXT),
    ("max_val", TypeId::TEXT),
    ("enumvals", TypeId::TEXT_ARRAY),
    ("boot_val", TypeId::TEXT),
    ("reset_val", TypeId::TEXT),
    ("sourcefile", TypeId::TEXT),
    ("sourceline", TypeId::INT4),
    ("pending_restart", TypeId::BOOL),
];

impl Binder<'_> {
    /// Binds `pg_settings` in FROM. Attributes that are not tracked here are NULL.
    pub(super) fn range_settings(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        if range.relname != "pg_settings" || !matches!(&*range.schemaname, "" | "pg_catalog") {
            return Ok(None);
        }
        let text = |text: &str| Datum::text(text);
        let maybe = |value: Option<&str>| value.map_or(Datum::Null, Datum::text);

        // One row of VALUES per setting, in the order of `COLUMNS`.
        let rows = facts().map(|setting_facts| {
            let words = setting_facts.words.map_or(Datum::Null, |words| {
                let words: Vec<Datum> = words.iter().map(|word| text(word)).collect();
                let words = Column::from_datums(TypeId::TEXT, &words);
                Datum::Array(Array::list(TypeId::TEXT_ARRAY, words).into())
            });
            let context = if setting_facts.is_fixed { "internal" } else { "user" };
            let values = [
                text(setting_facts.name),
                Datum::Null,
                maybe(setting_facts.unit),
                Datum::Null,
                text(description(setting_facts.name)),
                Datum::Null,
                text(context),
                text(setting_facts.ty),
                Datum::Null,
                maybe(setting_facts.min.as_deref()),
                maybe(setting_facts.max.as_deref()),
                words,
                text(setting_facts.default),
                text(setting_facts.default),
                Datum::Null,
                Datum::Null,
                Datum::Bool(false),
            ];

            // The current value is a call, so that it is read at each execution.
            let row = values.into_iter().zip(COLUMNS).map(|(value, (name, ty))| match name {
                "setting" => {
                    let setting_facts =
                        vec![Expr::constant(text(setting_facts.name), TypeId::TEXT)];
                    Expr::call(RAW, setting_facts, ty)
                }
                _ => Expr::constant(value, ty),
            });
            row.collect()
        });
        let rows = Rows::Values(rows.collect());

        let columns = COLUMNS.map(|(name, ty)| RangeColumn {
            name: name.to_owned(),
            ty,
            typmod: NO_TYPMOD,
            collation: Collation::Default,
            origin: (0, 0),
            declared: DeclaredType::Base,
        });
        let alias = range.alias.clone().unwrap_or_else(|| protobuf::Alias {
            aliasname: range.relname.clone(),
            colnames: Vec::new(),
        });
        self.range_of(rows, columns.into(), Some(&alias)).map(Some)
    }
}
