//! The messages for the actions of ALTER TABLE (`phantomdb/control/catalog/alter`).

#![expect(clippy::ref_option_ref, reason = "the derived encoder borrows each field")]

use phantom_base::cbor::named::Bytes;
use serde::Serialize;

use super::relations::{IndexMessage, Names};
use super::stored;
use crate::schema::{Action, HintTarget, PolicyAction};

#[derive(Serialize)]
#[serde(tag = "kind", content = "fields", rename_all = "snake_case")]
#[rustfmt::skip] // A line a message.
pub(super) enum ActionMessage<'a> {
    Rename { name: &'a str },
    SetSchema { schema: &'a str, sequences: Vec<Bytes>, linked: Option<String> },
    SetOwner { owner: u32, sequences: Vec<Bytes>, linked: Option<String> },
    SetPrefix { option: &'a str, prefix: Option<&'a str> },
    SetSearchMapping { text: Option<&'a str> },
    MoveRows { old: &'a str },
    Comment { comment: Bytes },
    SetHint { on: &'a HintTarget, name: &'a str, value: Option<&'a str> },
    SetParameters { on: &'a HintTarget, parameters: &'a [(String, String)], resets: bool },
    SetColumnHint { column: &'a str, name: &'a str, word: &'a str, fixed_type: Option<&'a str> },
    SetFiring { name: Option<&'a str>, firing: &'a str, switches_keys: bool },
    EnableSecurity { is_on: bool },
    ForceSecurity { is_on: bool },
    CreatePolicy { policy: Bytes },
    AlterPolicy { policy: Bytes },
    DropPolicy { name: &'a str, if_exists: bool },
    SetPartition { child: u32, bound: Option<Bytes>, is_concurrent: bool },
    SetParent { parent: u32, inherits: bool },
    Refresh { is_populated: bool, keeps_rows: bool },

    AddColumn { column: Bytes, missing: Option<Bytes>, if_not_exists: bool },
    RenameColumn { name: &'a str, new: &'a str },
    DropColumn { name: &'a str, if_exists: bool, cascades: bool },
    SetDefault { name: &'a str, default: Option<&'a str> },
    SetNotNull { name: &'a str },
    DropNotNull { name: &'a str },
    SetType { name: &'a str, type_oid: u32, typmod: i32, collation: &'a str, domain: Option<u32>, changes_values: bool },
    SetSequence { name: &'a str, sequence: u32 },
    AddIdentity { name: &'a str, identity: u8, sequence_name: &'a str, options: Bytes, fills_rows: bool },
    SetIdentity { name: &'a str, identity: Option<u8> },
    DropIdentity { name: &'a str, if_exists: bool },
    DropExpression { name: &'a str, if_exists: bool },

    AddIndex { index: IndexMessage<'a> },
    UseIndex { index_name: &'a str, name: &'a str, is_primary: bool },
    AddKey { name: &'a str, columns: &'a [String], included: &'a [String] },
    KeyIsUsedBy { views: &'a [u32] },
    AddCheck { check: Bytes },
    /// The resolved key is among the request's `foreign_keys`.
    AddForeignKey,
    Invalidate { table: u32, key: u32 },
    AlterConstraint { name: &'a str, deferral: u8 },
    ValidateConstraint { name: &'a str },
    RenameConstraint { name: &'a str, new: &'a str },
    DropConstraint { name: &'a str, if_exists: bool, cascades: bool },
}

impl<'a> ActionMessage<'a> {
    #[expect(clippy::too_many_lines, reason = "one arm for each action")]
    pub(super) fn of(action: &'a Action, names: &mut Names<'_>) -> Self {
        match action {
            // Actions on the whole table.
            Action::Rename(name) => Self::Rename { name },
            Action::SetSchema(schema) => Self::SetSchema {
                schema,
                sequences: names.owned_sequences(),
                linked: names.linked_table(),
            },
            Action::SetOwner(owner) => Self::SetOwner {
                owner: super::objects::role_oid(names.catalog, owner),
                sequences: names.owned_sequences(),
                linked: names.linked_table(),
            },
            Action::SetPrefix(option, prefix) => {
                Self::SetPrefix { option, prefix: prefix.as_deref() }
            }
            Action::SetSearchMapping(text) => Self::SetSearchMapping { text: text.as_deref() },
            Action::MoveRows(old) => Self::MoveRows { old },
            Action::Comment(comment) => Self::Comment { comment: stored(comment) },
            Action::SetHint(on, name, value) => Self::SetHint { on, name, value: value.as_deref() },
            Action::SetParameters { on, parameters, resets } => {
                Self::SetParameters { on, parameters, resets: *resets }
            }
            Action::SetColumnHint { column, name, word, fixed_type } => {
                Self::SetColumnHint { column, name, word, fixed_type: fixed_type.as_deref() }
            }
            Action::SetFiring { name, firing, switches_keys } => Self::SetFiring {
                name: name.as_deref(),
                firing: firing.letter(),
                switches_keys: *switches_keys,
            },
            Action::EnableSecurity(is_on) => Self::EnableSecurity { is_on: *is_on },
            Action::ForceSecurity(is_on) => Self::ForceSecurity { is_on: *is_on },
            Action::Policy(PolicyAction::Create(policy)) => {
                Self::CreatePolicy { policy: stored(policy) }
            }
            Action::Policy(PolicyAction::Alter(policy)) => {
                Self::AlterPolicy { policy: stored(policy) }
            }
            Action::Policy(PolicyAction::Drop(name, if_exists)) => {
                Self::DropPolicy { name, if_exists: *if_exists }
            }
            &Action::SetParent { parent, inherits } => Self::SetParent { parent, inherits },
            &Action::SetPartition { child, ref bound, is_concurrent } => {
                Self::SetPartition { child, bound: bound.as_ref().map(stored), is_concurrent }
            }
            &Action::Refresh { is_populated, keeps_rows } => {
                Self::Refresh { is_populated, keeps_rows }
            }

            // Actions on columns.
            Action::AddColumn { column, missing, if_not_exists } => Self::AddColumn {
                column: stored(column),
                missing: missing.clone().map(Bytes),
                if_not_exists: *if_not_exists,
            },
            Action::RenameColumn(name, new) => Self::RenameColumn { name, new },
            Action::DropColumn { name, if_exists, cascades } => {
                Self::DropColumn { name, if_exists: *if_exists, cascades: *cascades }
            }
            Action::SetDefault(name, default) => {
                Self::SetDefault { name, default: default.as_deref() }
            }
            Action::SetNotNull(name) => Self::SetNotNull { name },
            Action::DropNotNull(name) => Self::DropNotNull { name },
            Action::SetType(new) => Self::SetType {
                name: &new.column,
                type_oid: new.ty.0,
                typmod: new.typmod,
                collation: new.collation.stored(),
                domain: new.domain,
                changes_values: new.changes_values,
            },
            Action::SetSequence(name, sequence) => Self::SetSequence { name, sequence: *sequence },
            Action::AddIdentity { column, identity, name, sequence, fills_rows } => {
                Self::AddIdentity {
                    name: column,
                    identity: *identity as u8,
                    sequence_name: name,
                    options: stored(sequence),
                    fills_rows: *fills_rows,
                }
            }
            Action::SetIdentity(name, identity) => {
                Self::SetIdentity { name, identity: identity.map(|identity| identity as u8) }
            }
            Action::DropIdentity { column, if_exists } => {
                Self::DropIdentity { name: column, if_exists: *if_exists }
            }
            Action::DropExpression { column, if_exists } => {
                Self::DropExpression { name: column, if_exists: *if_exists }
            }

            // Actions on constraints.
            Action::AddIndex(index) => Self::AddIndex { index: IndexMessage::of(index, names) },
            Action::UseIndex { index, name, is_primary } => {
                Self::UseIndex { index_name: index, name, is_primary: *is_primary }
            }
            Action::AddKey { name, columns, included } => Self::AddKey { name, columns, included },
            Action::KeyIsUsedBy(views) => Self::KeyIsUsedBy { views },
            Action::AddCheck(check) => Self::AddCheck { check: stored(check) },
            Action::AddForeignKey(_) => Self::AddForeignKey,
            &Action::Invalidate(table, key) => Self::Invalidate { table, key },
            Action::AlterConstraint(name, deferral) => {
                Self::AlterConstraint { name, deferral: deferral.flags() }
            }
            Action::ValidateConstraint(name) => Self::ValidateConstraint { name },
            Action::RenameConstraint(name, new) => Self::RenameConstraint { name, new },
            Action::DropConstraint { name, if_exists, cascades } => {
                Self::DropConstraint { name, if_exists: *if_exists, cascades: *cascades }
            }
        }
    }
}
