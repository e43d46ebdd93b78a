//! A loaded routine, with the texts that each instruction evaluates before it acts.

use phantom_base::Set;
use phantom_base::sync::Arc;
use phantom_statement::routine::program::{Op, Over, Query, Sql, Target, VariableKind};
use phantom_statement::routine::staged::Firing;
use phantom_statement::routine::{LoadedRoutine, Shape, Usage};
use phantom_types::{TypeId, always_quoted, format};

/// A text of a routine.
#[derive(Debug)]
pub struct Operand {
    /// Its number in the routine.
    pub number: usize,
    pub text: Arc<str>,
    pub scope: Option<usize>,
    pub usage: Usage,
    /// The number of rows that suffice.
    pub rows_max: usize,
    /// See `Environment::target`.
    pub target: Option<(TypeId, i32)>,
}

/// The row limit of a statement that opens a cursor.
pub(crate) const OPEN: usize = 0;

/// The row limit of a statement whose rows must all be computed and counted, although only the first two are read.
pub const COUNT_ALL: usize = usize::MAX - 1;

/// A routine that is ready to run.
#[derive(Debug)]
pub(crate) struct Code {
    pub loaded: Arc<LoadedRoutine>,
    /// The operands of each instruction, in the order of their evaluation.
    pub operands: Vec<Vec<Operand>>,
    /// The number of all operands.
    pub count: usize,
    /// The slots of the opened cursor variables whose values may leave the routine.
    pub shared_cursors: Set<usize>,
    /// The slot of `found`.
    pub found: Option<usize>,
    /// The slots of `Firing::VARIABLES`.
    pub trigger_slots: [Option<usize>; Firing::VARIABLES.len()],
}

/// The statement of an instruction, if it has one, with the number of its rows that suffice.
pub fn query_of<'o>(op: &'o Op, loaded: &LoadedRoutine) -> Option<(&'o Query, usize)> {
    match op {
        Op::Run { query: query @ Query::Static { sql }, into: Some(_), strict: false, .. }
            if sql.text.get(..6).is_some_and(|keyword| keyword.eq_ignore_ascii_case("select")) =>
        {
            Some((query, 1))
        }
        Op::Run { query: query @ Query::Dynamic { .. }, into: Some(_), .. } => {
            Some((query, COUNT_ALL))
        }
        // A second row is read only to refuse it.
        Op::Run { query, into: Some(_), .. } => Some((query, 2)),
        Op::ReturnQuery { query } if !loaded.callee.returns_set() => Some((query, 1)),
        Op::Open { query, .. } | Op::LoopStart { over: Over::Query { query, .. }, .. } => {
            Some((query, OPEN))
        }
        Op::Run { query, .. } | Op::ReturnQuery { query } => Some((query, usize::MAX)),
        _ => None,
    }
}

/// The expressions of an instruction.
fn expressions_of<'o>(op: &'o Op, loaded: &LoadedRoutine) -> Vec<&'o Sql> {
    match (op, query_of(op, loaded)) {
        (_, Some((Query::Dynamic { text, using }, _))) => [text].into_iter().chain(using).collect(),
        (
            Op::Init { value, .. }
            | Op::Return { value }
            | Op::ReturnNext { value }
            | Op::Fetch { count: value, .. },
            _,
        ) => value.iter().collect(),
        (
            Op::Assign { value, .. }
            | Op::Branch { condition: value, .. }
            | Op::LoopStart { over: Over::Array { array: value, .. }, .. },
            _,
        ) => vec![value],
        (Op::LoopStart { over: Over::Range { from, to, by, .. }, .. }, _) => {
            [from, to].into_iter().chain(by).collect()
        }
        (Op::Raise(raise), _) => {
            raise.arguments.iter().chain(raise.options.iter().map(|option| &option.value)).collect()
        }
        (Op::Assert { condition, message }, _) => [condition].into_iter().chain(message).collect(),
        _ => Vec::new(),
    }
}

/// The text of `Usage::Element` for an assignment.
fn element_text(target: &Target, value: &Sql, loaded: &LoadedRoutine) -> String {
    let name = target.field.as_ref().unwrap_or(&loaded.program.variables[target.slot].name);
    let subscripts: Vec<&str> =
        target.subscripts.iter().map(|subscript| subscript.text.as_str()).collect();
    // A text may end with a comment.
    format!("{}[{}\n] = ({}\n)", always_quoted(name), subscripts.join("\n]["), value.text)
}

/// The type and modifier of an assignment's target, if it holds dates, times or intervals.
fn temporal_type(target: &Target, loaded: &LoadedRoutine) -> Option<(TypeId, i32)> {
    let (ty, typmod) = match (loaded.declared[target.slot].as_ref()?, &target.field) {
        (Shape::Scalar(ty, typmod), None) => (*ty, *typmod),
        (Shape::Row(fields), Some(name)) => {
            fields.iter().find(|field| field.name == *name).map(|field| (field.ty, field.typmod))?
        }
        _ => return None,
    };
    let names_objects = ty.element().unwrap_or(ty).is_registered();
    (format::depends_on_session(ty) && !ty.has_rows() && !names_objects).then_some((ty, typmod))
}

/// Finds `Code::shared_cursors`: the parameters, and the variables whose names occur in a text.
fn shared_cursors(loaded: &LoadedRoutine, operands: &[Vec<Operand>]) -> Set<usize> {
    let program = &loaded.program;
    let opened = program.code.iter().filter_map(|instruction| {
        if let Op::Open { slot, .. } = instruction.op { Some(slot) } else { None }
    });
    let mut opened: Set<usize> = opened.collect();
    if opened.is_empty() {
        return opened;
    }

    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words = operands.iter().flatten().flat_map(|operand| operand.text.split(is_separator));
    let words: Set<String> = words.map(str::to_ascii_lowercase).collect();
    let read = program.names.iter().filter(|declared| {
        declared.name.contains(is_separator) || words.contains(&declared.name.to_ascii_lowercase())
    });
    let read: Set<usize> = read.filter_map(|declared| declared.slot).collect();
    opened.retain(|slot| {
        program.variables[*slot].kind != VariableKind::Cursor || read.contains(slot)
    });
    opened
}

impl Code {
    pub fn new(loaded: Arc<LoadedRoutine>) -> Self {
        let mut count = 0;
        let mut operand = |text: &str, scope, usage, rows_max| {
            count += 1;
            Operand { number: count - 1, text: text.into(), scope, usage, rows_max, target: None }
        };
        let mut operands = Vec::with_capacity(loaded.program.code.len());
        for op in loaded.program.code.iter().map(|instruction| &instruction.op) {
            operands.push(match (op, query_of(op, &loaded)) {
                (Op::Assign { target, value }, _) if !target.subscripts.is_empty() => {
                    let usage = Usage::Element(target.slot, target.field.clone());
                    vec![operand(&element_text(target, value, &loaded), value.scope, usage, 1)]
                }
                (Op::Assign { target, value }, _) => {
                    let target = temporal_type(target, &loaded);
                    vec![Operand {
                        target,
                        ..operand(&value.text, value.scope, Usage::Expression, 2)
                    }]
                }
                (_, Some((Query::Static { sql }, rows_max))) => {
                    let usage = match op {
                        Op::Run { discards: true, .. } => Usage::Perform,
                        Op::Run { into: Some(_), strict: false, .. } => Usage::FirstRow,
                        _ if rows_max == 1 => Usage::FirstRow,
                        _ => Usage::Statement,
                    };
                    vec![operand(&sql.text, sql.scope, usage, rows_max)]
                }
                _ => {
                    let expressions = expressions_of(op, &loaded).into_iter();
                    expressions
                        .map(|sql| operand(&sql.text, sql.scope, Usage::Expression, 2))
                        .collect()
                }
            });
        }
        let trigger_slots = Firing::VARIABLES.map(|name| loaded.program.special(name));
        let shared_cursors = shared_cursors(&loaded, &operands);
        Self {
            shared_cursors,
            found: loaded.program.special("found"),
            trigger_slots,
            loaded,
            operands,
            count,
        }
    }
}
