//! The messages for changes of schemas, types, routines and triggers.

use phantom_base::cbor::named::Bytes;
use phantom_catalog::{CatalogSnapshot, Column, Routine};
use serde::Serialize;

use super::{descriptor, stored};
use crate::schema::{
    DomainAction, NamespaceChange, RoutineAction, RoutineChange, RoutineOption, TriggerAction,
    TriggerChange, UserTypeAction, UserTypeChange,
};

#[derive(Serialize)]
#[serde(tag = "kind", content = "fields", rename_all = "snake_case")]
#[rustfmt::skip] // A line a message.
pub(super) enum ObjectMessage<'a> {
    CreateSchema { name: &'a str, if_not_exists: bool, owner: Option<u32> },
    RenameSchema { names: &'a [String], access: Bytes, database: Bytes },
    OwnSchema { name: &'a str, owner: u32, access: Bytes },
    DropSchema { names: &'a [String], if_exists: bool, cascades: bool, database: Bytes },
    ClearSchema { schema: &'a str },

    CreateEnum { schema: &'a str, name: &'a str, labels: &'a [String] },
    CreateComposite { schema: &'a str, name: &'a str, columns: Vec<Bytes> },
    CreateDomain { schema: &'a str, name: &'a str, base: Bytes, checks: Vec<Bytes> },
    SetAttributes { old: Vec<Bytes>, new: Vec<Bytes> },
    AlterDomain { name: &'a str, action: DomainMessage<'a> },
    AlterType { type_name: &'a str, action: TypeMessage<'a> },
    DropTypes { names: &'a [String], if_exists: bool, cascades: bool },

    CreateRoutine { routine: Bytes, options: Vec<OptionMessage<'a>>, replaces: bool, checks_body: bool, position: u32, notices: &'a [String] },
    AlterRoutine { action: RoutineMessage<'a> },
    DropRoutines { cascades: bool, notices: &'a [String] },
    ChangeTrigger { name: &'a str, action: TriggerMessage<'a> },
}

#[derive(Serialize)]
pub(super) enum DomainMessage<'a> {
    SetDefault { text: Option<&'a str> },
    SetNotNull { is_set: bool },
    AddCheck { check: Bytes },
    DropCheck { name: &'a str, if_exists: bool },
    ValidateCheck { name: &'a str },
    RenameCheck { name: &'a str, new: &'a str },
    CommentCheck { name: &'a str, text: &'a str },
}

#[derive(Serialize)]
pub(super) enum TypeMessage<'a> {
    AddLabel { text: &'a str, beside: Option<&'a str>, is_after: bool, if_not_exists: bool },
    RenameLabel { text: &'a str, new: &'a str },
    Rename { name: &'a str },
    SetSchema { schema: &'a str },
    SetOwner { owner: u32 },
    SetComment { text: Option<&'a str> },
}

#[derive(Serialize)]
pub(super) enum RoutineMessage<'a> {
    SetOptions { options: Vec<OptionMessage<'a>> },
    Move { schema: &'a str, name: &'a str, is_taken: bool, input_types: Vec<String> },
    SetOwner { owner: u32 },
    SetComment { text: Option<&'a str> },
}

#[derive(Serialize)]
pub(super) enum OptionMessage<'a> {
    Attribute { name: &'a str, value: &'a str },
    Setting { name: &'a str, value: Option<&'a str> },
    ResetAll,
}

#[derive(Serialize)]
pub(super) enum TriggerMessage<'a> {
    CreateTrigger { trigger: Bytes, replaces: bool },
    Rename { name: &'a str },
    SetComment { text: Option<&'a str> },
    DropTrigger { notice: Option<&'a str> },
}

/// The OID of a role. For one that has been dropped, it matches none, so a change that names it fails.
pub(super) fn role_oid(catalog: &CatalogSnapshot, name: &str) -> u32 {
    catalog.role(name).map_or(u32::MAX, |role| role.oid)
}

impl<'a> ObjectMessage<'a> {
    pub(super) fn of_schema(change: &'a NamespaceChange, catalog: &CatalogSnapshot) -> Self {
        let database = || descriptor(&**catalog.database());
        match change {
            NamespaceChange::Create { name, if_not_exists, owner, .. } => Self::CreateSchema {
                name,
                if_not_exists: *if_not_exists,
                owner: owner.as_ref().map(|owner| role_oid(catalog, owner)),
            },
            NamespaceChange::Rename(names) => Self::RenameSchema {
                names,
                access: stored(&catalog.access_of_schema(&names[0])),
                database: database(),
            },
            NamespaceChange::SetOwner(name, owner) => Self::OwnSchema {
                name,
                owner: role_oid(catalog, owner),
                access: stored(&catalog.access_of_schema(name)),
            },
            NamespaceChange::Drop { names, if_exists, cascades } => Self::DropSchema {
                names,
                if_exists: *if_exists,
                cascades: *cascades,
                database: database(),
            },
            NamespaceChange::Clear(schema) => Self::ClearSchema { schema },
        }
    }

    pub(super) fn of_type(change: &'a UserTypeChange, catalog: &CatalogSnapshot) -> Self {
        let type_name = change.specified.first().map_or("", String::as_str);
        let (schema, name) = change
            .names
            .first()
            .map_or(("", ""), |(schema, name)| (schema.as_str(), name.as_str()));
        let all_stored = |columns: &[Column]| columns.iter().map(stored).collect();
        let alter = |action| Self::AlterType { type_name, action };

        match &change.action {
            UserTypeAction::Create(labels) => Self::CreateEnum { schema, name, labels },
            UserTypeAction::CreateComposite(columns) => {
                Self::CreateComposite { schema, name, columns: all_stored(columns) }
            }
            UserTypeAction::CreateDomain(base, checks) => Self::CreateDomain {
                schema,
                name,
                base: stored(base),
                checks: checks.iter().map(stored).collect(),
            },
            UserTypeAction::SetAttributes([old, new]) => {
                Self::SetAttributes { old: all_stored(old), new: all_stored(new) }
            }
            UserTypeAction::AlterDomain(domain) => {
                Self::AlterDomain { name: type_name, action: DomainMessage::of(&domain.action) }
            }
            UserTypeAction::AddLabel { label, beside, if_not_exists } => {
                alter(TypeMessage::AddLabel {
                    text: label,
                    beside: beside.as_ref().map(|(other, _)| other.as_str()),
                    is_after: beside.as_ref().is_none_or(|(_, is_after)| *is_after),
                    if_not_exists: *if_not_exists,
                })
            }
            UserTypeAction::RenameLabel([text, new]) => {
                alter(TypeMessage::RenameLabel { text, new })
            }
            UserTypeAction::Rename(name) => alter(TypeMessage::Rename { name }),
            UserTypeAction::SetSchema(schema) => alter(TypeMessage::SetSchema { schema }),
            UserTypeAction::SetOwner(owner) => {
                alter(TypeMessage::SetOwner { owner: role_oid(catalog, owner) })
            }
            UserTypeAction::Comment(text) => {
                alter(TypeMessage::SetComment { text: text.as_deref() })
            }
            &UserTypeAction::Drop { if_exists, cascades } => {
                Self::DropTypes { names: &change.specified, if_exists, cascades }
            }
        }
    }

    pub(super) fn of_routine(change: &'a RoutineChange, catalog: &CatalogSnapshot) -> Self {
        let notices = &change.notices;
        let alter = |action| Self::AlterRoutine { action };

        match &change.action {
            RoutineAction::Create { routine, options, replaces, checks_body, position, .. } => {
                Self::CreateRoutine {
                    routine: descriptor(&**routine),
                    options: options.iter().map(OptionMessage::of).collect(),
                    replaces: *replaces,
                    checks_body: *checks_body,
                    position: *position,
                    notices,
                }
            }
            RoutineAction::Alter(options) => alter(RoutineMessage::SetOptions {
                options: options.iter().map(OptionMessage::of).collect(),
            }),
            RoutineAction::Move((schema, name)) => {
                let target = change.targets.first().expect("ALTER has a target");
                let moved = Routine { name: name.clone(), ..Routine::clone(target) };
                let holder =
                    catalog.routine_named(&Routine::names_of(schema), &moved.unique_name());
                let input_types =
                    moved.inputs().map(|parameter| parameter.declared.name(catalog)).collect();
                alter(RoutineMessage::Move {
                    schema,
                    name,
                    is_taken: holder.is_some(),
                    input_types,
                })
            }
            RoutineAction::SetOwner(owner) => {
                alter(RoutineMessage::SetOwner { owner: role_oid(catalog, owner) })
            }
            RoutineAction::Comment(text) => {
                alter(RoutineMessage::SetComment { text: text.as_deref() })
            }
            &RoutineAction::Drop { cascades } => Self::DropRoutines { cascades, notices },
        }
    }

    pub(super) fn of_trigger(change: &'a TriggerChange) -> Self {
        let action = match &change.action {
            TriggerAction::Create { trigger, replaces } => {
                TriggerMessage::CreateTrigger { trigger: stored(trigger), replaces: *replaces }
            }
            TriggerAction::Rename(name) => TriggerMessage::Rename { name },
            TriggerAction::Comment(text) => TriggerMessage::SetComment { text: text.as_deref() },
            TriggerAction::Drop(notice) => {
                TriggerMessage::DropTrigger { notice: notice.as_deref() }
            }
        };
        Self::ChangeTrigger { name: &change.name, action }
    }
}

impl<'a> DomainMessage<'a> {
    fn of(action: &'a DomainAction) -> Self {
        match action {
            DomainAction::SetDefault(text) => Self::SetDefault { text: text.as_deref() },
            DomainAction::SetNotNull(is_set) => Self::SetNotNull { is_set: *is_set },
            DomainAction::AddCheck(check) => Self::AddCheck { check: stored(check) },
            DomainAction::DropCheck(name, if_exists) => {
                Self::DropCheck { name, if_exists: *if_exists }
            }
            DomainAction::Validate(name) => Self::ValidateCheck { name },
            DomainAction::RenameCheck(name, new) => Self::RenameCheck { name, new },
            DomainAction::CommentCheck(name, text) => Self::CommentCheck { name, text },
        }
    }
}

impl<'a> OptionMessage<'a> {
    fn of(option: &'a RoutineOption) -> Self {
        match option {
            RoutineOption::Attribute(name, value) => Self::Attribute { name, value },
            RoutineOption::Set(name, value) => Self::Setting { name, value: value.as_deref() },
            RoutineOption::ResetAll => Self::ResetAll,
        }
    }
}
