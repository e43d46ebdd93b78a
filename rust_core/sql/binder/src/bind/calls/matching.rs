//! Matches a call's arguments with a function's parameters, by position and by name.

use phantom_types::TypeId;
use phantom_types::signature::Parameter;

use super::CallSite;

/// The parameters that the arguments of a call go to.
pub(crate) struct ArgumentMapping {
    /// The position of each argument's parameter.
    pub parameter_positions: Vec<usize>,
    /// The position of a variadic parameter whose elements are given one by one.
    pub expanded: Option<usize>,
}

impl ArgumentMapping {
    /// Matches `count` arguments; `None` if one has no parameter, or a parameter gets no value or two.
    pub fn of(site: &CallSite<'_>, count: usize, parameters: &[Parameter<'_>]) -> Option<Self> {
        let positional = count.checked_sub(site.names.len())?;
        let may_expand = site.variadic_location.is_none() && site.names.is_empty();
        let variadic = parameters.iter().position(|parameter| parameter.is_variadic);
        let expanded = variadic.filter(|place| may_expand && *place < count);
        if expanded.is_none() && count > parameters.len() {
            return None;
        }

        let mut places: Vec<usize> =
            (0..positional).map(|at| expanded.map_or(at, |last| at.min(last))).collect();
        for name in &site.names {
            let place = parameters.iter().position(|parameter| parameter.name == Some(name));
            places.push(place.filter(|place| *place >= positional)?);
        }

        let mut omitted = parameters.iter().enumerate().filter(|(at, _)| !places.contains(at));
        let is_complete = omitted.all(|(_, parameter)| parameter.default.is_some());
        is_complete.then_some(Self { parameter_positions: places, expanded })
    }

    /// The type of an argument for the parameter at `place`, which has type `declared`.
    pub fn argument_type(&self, place: usize, declared: TypeId) -> TypeId {
        match declared {
            _ if self.expanded != Some(place) => declared,
            TypeId::ANYARRAY => TypeId::ANYELEMENT,
            TypeId::ANYCOMPATIBLEARRAY => TypeId::ANYCOMPATIBLE,
            _ => declared.element().unwrap_or(declared),
        }
    }
}
