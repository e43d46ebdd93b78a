//! Binds statements that affect only the session, and refuses unsupported statements.

use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DiscardMode, TransactionStmtKind, VariableSetKind};
use phantom_base::{Error, Result, sqlstate};
use phantom_parser::words;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::{Body, Discard, ResultColumn, TransactionVerb, TwoPhaseVerb, Utility};
use phantom_types::{NO_TYPMOD, TypeId, quoted};

use super::access::check_checkpoint;
use super::{BindContext, Bound, BoundStatement, node_of};

pub(super) fn utility_statement(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    node: &Node,
) -> Result<BoundStatement> {
    let utility = match node {
        Node::CheckPointStmt(_) => {
            check_checkpoint(context).map(|()| Utility::Maintain("CHECKPOINT"))?
        }
        Node::ListenStmt(listen) => Utility::Listen(listen.conditionname.clone()),
        Node::UnlistenStmt(unlisten) => {
            Utility::Unlisten(Some(unlisten.conditionname.clone()).filter(|name| !name.is_empty()))
        }
        Node::NotifyStmt(notify) => {
            Utility::Notify(notify.conditionname.clone(), notify.payload.clone())
        }
        Node::VariableSetStmt(set) => bind_set(set)?,
        Node::VariableShowStmt(show) => {
            let name = setting_name(&show.name);
            Utility::Show((name != "all").then_some(name))
        }
        Node::DiscardStmt(discard) => Utility::Discard(match discard.target() {
            DiscardMode::DiscardPlans => Discard::Plans,
            DiscardMode::DiscardSequences => Discard::Sequences,
            DiscardMode::DiscardTemp => Discard::Temp,
            _ => Discard::All,
        }),
        Node::DeallocateStmt(stmt) => {
            Utility::Deallocate((!stmt.isall && !stmt.name.is_empty()).then(|| stmt.name.clone()))
        }
        Node::FetchStmt(fetch) => super::cursor::fetch(fetch),
        Node::ClosePortalStmt(close) => {
            Utility::Close((!close.portalname.is_empty()).then(|| close.portalname.clone()))
        }
        Node::TransactionStmt(stmt) => Utility::Transaction(transaction_verb(stmt)?),
        other => return Err(Error::unsupported(words::statement(other))),
    };
    // The privileges of a maintenance command are checked only here, so its plan must not be cached.
    dependencies.is_single_use |= matches!(utility, Utility::Maintain(_));
    let columns = match &utility {
        Utility::Show(Some(name)) => vec![text_column(name)],
        Utility::Show(None) => ["name", "setting", "description"].map(text_column).into(),
        _ => Vec::new(),
    };
    Ok((Bound::Other(Box::new(Body::Utility(utility))), columns))
}

pub(super) fn bind_set(set: &protobuf::VariableSetStmt) -> Result<Utility> {
    let name = setting_name(&set.name);
    match set.kind() {
        VariableSetKind::VarResetAll => Ok(Utility::Reset(None)),
        VariableSetKind::VarReset => Ok(Utility::Reset(Some(name))),
        VariableSetKind::VarSetDefault => {
            Ok(Utility::Set { name, value: None, local: set.is_local })
        }
        VariableSetKind::VarSetValue => {
            let words = setting_words(set, &name)?;
            let value = Some(words.join(", "));
            Ok(Utility::Set { name, value, local: set.is_local })
        }
        VariableSetKind::VarSetMulti if set.name != "TRANSACTION SNAPSHOT" => {
            let session = set.name == "SESSION CHARACTERISTICS";
            Ok(Utility::SetModes { session, modes: transaction_modes(&set.args)? })
        }
        VariableSetKind::VarSetMulti => {
            Ok(Utility::ImportSnapshot(setting_word(node_of(set.args.first()))?))
        }
        _ => Err(Error::unsupported("SET .. FROM CURRENT")),
    }
}

/// The items of a setting's value. Only list settings have several.
pub fn setting_words(set: &protobuf::VariableSetStmt, name: &str) -> Result<Vec<String>> {
    let mut words = Vec::with_capacity(set.args.len());
    for argument in &set.args {
        let node = node_of(Some(argument));
        let word = setting_word(node)?;
        let is_number = matches!(node, Some(Node::AConst(constant))
            if !matches!(constant.val, Some(Val::Sval(_))));
        let is_name = name == "search_path" && !is_number;
        words.push(if is_name { quoted(&word) } else { word });
    }
    let is_list = matches!(name, "search_path" | "datestyle" | "temp_tablespaces");
    if words.len() > 1 && !is_list && !phantom_settings::is_foreign(name) {
        let message = format!("SET {} takes only one argument", set.name);
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    Ok(words)
}

fn setting_word(node: Option<&Node>) -> Result<String> {
    match node {
        Some(Node::AConst(constant)) => Ok(match &constant.val {
            None => "0".into(),
            Some(Val::Ival(value)) => value.ival.to_string(),
            Some(Val::Fval(value)) => value.fval.clone(),
            Some(Val::Boolval(value)) => if value.boolval { "on" } else { "off" }.into(),
            Some(Val::Sval(value)) => value.sval.clone(),
            Some(Val::Bsval(_)) => return Err(Error::unsupported("a bit string in SET")),
        }),
        Some(Node::TypeCast(cast)) => {
            Ok(format!("INTERVAL '{}'", setting_word(node_of(cast.arg.as_deref()))?))
        }
        absent => Err(Error::unsupported(format!("{} in SET", words::of(absent)))),
    }
}

/// Normalizes a setting's name, which is case-insensitive.
fn setting_name(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    if lower == "timezone" || lower == "time zone" { "timezone".into() } else { lower }
}

fn text_column(name: &str) -> ResultColumn {
    ResultColumn {
        collation: phantom_catalog::Collation::Default,
        domain: None,
        row_type: None,
        described: None,
        name: phantom_settings::shown_name(name).to_owned(),
        table: 0,
        attnum: 0,
        ty: TypeId::TEXT,
        typmod: NO_TYPMOD,
    }
}

/// Settings of a transaction and their values.
fn transaction_modes(options: &[protobuf::Node]) -> Result<Vec<(String, String)>> {
    let mode = |option| match node_of(Some(option)) {
        Some(Node::DefElem(mode)) => {
            Ok((mode.defname.clone(), setting_word(node_of(mode.arg.as_deref()))?))
        }
        absent => Err(Error::unsupported(format!("{} as a transaction mode", words::of(absent)))),
    };
    options.iter().map(mode).collect()
}

fn transaction_verb(stmt: &protobuf::TransactionStmt) -> Result<TransactionVerb> {
    use TransactionStmtKind as Kind;
    let savepoint = || stmt.savepoint_name.clone();
    let two_phase = |verb| TransactionVerb::TwoPhase(verb, stmt.gid.clone());
    Ok(match stmt.kind() {
        kind @ (Kind::TransStmtBegin | Kind::TransStmtStart) => TransactionVerb::Begin {
            is_start: kind == Kind::TransStmtStart,
            modes: transaction_modes(&stmt.options)?,
        },
        Kind::TransStmtCommit => TransactionVerb::Commit { chain: stmt.chain },
        Kind::TransStmtRollback => TransactionVerb::Rollback { chain: stmt.chain },
        Kind::TransStmtSavepoint => TransactionVerb::Savepoint(savepoint()),
        Kind::TransStmtRelease => TransactionVerb::Release(savepoint()),
        Kind::TransStmtRollbackTo => TransactionVerb::RollbackTo(savepoint()),
        Kind::TransStmtPrepare => two_phase(TwoPhaseVerb::Prepare),
        Kind::TransStmtCommitPrepared => two_phase(TwoPhaseVerb::Commit),
        Kind::TransStmtRollbackPrepared => two_phase(TwoPhaseVerb::Rollback),
        Kind::Undefined => return Err(Error::unsupported("a transaction command")),
    })
}
