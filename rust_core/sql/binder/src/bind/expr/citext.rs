//! Binds the patterns of `citext` as those of `text` that ignore case.

use phantom_base::Result;
use phantom_types::TypeId;

use super::text;
use crate::bind::{Binder, NO_LOCATION, TypedExpr};

/// The operator of `text` that does the job of an operator with this left operand.
pub(super) fn operator(name: &str, left: TypeId) -> &str {
    match (left, name) {
        (TypeId::CITEXT, "~") => "~*",
        (TypeId::CITEXT, "!~") => "!~*",
        (TypeId::CITEXT, "~~") => "~~*",
        (TypeId::CITEXT, "!~~") => "!~~*",
        _ => name,
    }
}

impl Binder<'_> {
    /// Adds the flag `i` to a function of regular expressions over `citext`. A later `c` overrides it.
    pub(super) fn ignore_case(&mut self, name: &str, arguments: &mut Vec<TypedExpr>) -> Result<()> {
        // The position of the flags argument.
        let flags_position = match name.strip_prefix("regexp_") {
            Some("replace") => 3,
            Some("match" | "matches" | "split_to_array" | "split_to_table") => 2,
            _ => return Ok(()),
        };
        let types: Vec<TypeId> = arguments.iter().map(|value| value.ty).collect();
        if let [TypeId::CITEXT, TypeId::CITEXT | TypeId::UNKNOWN, ..]
        | [TypeId::UNKNOWN, TypeId::CITEXT, ..] = types[..]
        {
            let case_flag = text("i").into();
            match arguments.get_mut(flags_position..) {
                Some([]) => arguments.push(case_flag),
                Some([given]) if given.ty.is_text() => {
                    *given = self.binary_operator("||", case_flag, given.clone(), NO_LOCATION)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}
