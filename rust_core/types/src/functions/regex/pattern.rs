//! A compiled regular expression with POSIX semantics: the leftmost match, and of those the
//! longest, or the shortest for a non-greedy pattern.
//!
//! One engine finds where a match starts, and a second explores all alternatives from there. The second
//! is the library's if that is certain to fill the groups as PostgreSQL does, and else that of `groups`.

use std::cell::RefCell;

use phantom_base::Result;
use regex_automata::nfa::thompson::{self, pikevm::PikeVM};
use regex_automata::util::primitives::NonMaxUsize;
use regex_automata::{Anchored, Input, MatchKind, meta};

use super::groups::{Found, GroupMatcher};
use super::program::Program;
use super::syntax::{Flags, Written, too_complex, write};
use crate::Meter;

/// The maximum size of a compiled pattern, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// A compiled pattern.
pub(super) struct Pattern {
    written: Written,
    finder: meta::Regex,
    /// The second engine, built on first use when a match's extent or groups are needed.
    follower: RefCell<Option<Follower>>,
}

enum Follower {
    Library(PikeVM, Box<thompson::pikevm::Cache>),
    Groups(Box<GroupMatcher>),
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// As `syntax::write`; `2201B` if the pattern is too large.
    pub fn new(pattern: &str, flags: Flags) -> Result<Self> {
        let written = write(pattern, flags)?;
        let config = meta::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let finder = meta::Regex::builder().configure(config).build(&written.pattern);
        Ok(Self {
            written,
            finder: finder.map_err(|_| too_complex())?,
            follower: RefCell::new(None),
        })
    }

    /// The number of capture groups.
    pub fn groups(&self) -> usize {
        self.written.groups
    }

    /// Whether the pattern matches anywhere in `text`.
    pub fn is_match(&self, text: &str) -> bool {
        self.finder.is_match(text)
    }

    /// The first match that starts at or after `from`.
    ///
    /// # Errors
    /// `2201B` if the pattern is too large for the second engine; as `Meter::spend`.
    pub fn find(&self, text: &str, from: usize, meter: &Meter) -> Result<Option<Found>> {
        let input = Input::new(text).range(from..);
        let Some(first) = self.finder.search(&input) else { return Ok(None) };
        let mut follower = self.follower.borrow_mut();
        let follower = match &mut *follower {
            Some(follower) => follower,
            none => none.insert(self.follower()?),
        };
        let (engine, cache) = match follower {
            Follower::Library(engine, cache) => (engine, cache),
            Follower::Groups(matcher) => {
                return matcher.find(text, first.range(), self.groups(), meter).map(Some);
            }
        };

        let is_shortest = self.written.tree.is_shortest();
        let input = input.range(first.start()..).anchored(Anchored::Yes).earliest(is_shortest);
        let mut slots: Vec<Option<NonMaxUsize>> =
            vec![None; engine.get_nfa().group_info().slot_len()];
        let found = engine.search_slots(cache, &input, &mut slots);
        assert!(found.is_some(), "both engines find a match, or none");
        let (places, _) = slots.as_chunks::<2>();
        let place = |[start, end]: &[Option<NonMaxUsize>; 2]| {
            Some(start.as_ref()?.get()..end.as_ref()?.get())
        };
        // The library omits trailing groups under `{0}`.
        Ok(Some((0..=self.groups()).map(|number| places.get(number).and_then(place)).collect()))
    }

    fn follower(&self) -> Result<Follower> {
        let Written { pattern, tree, flags, .. } = &self.written;
        if !flags.ignores_groups && !tree.has_perl_groups() {
            let program = Program::new(tree, flags.ignores_case)?;
            return Ok(Follower::Groups(Box::new(GroupMatcher::new(program))));
        }

        let config = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let engine = PikeVM::builder()
            .thompson(config)
            .configure(PikeVM::config().match_kind(MatchKind::All))
            .build(pattern)
            .map_err(|_| too_complex())?;
        let cache = engine.create_cache();
        Ok(Follower::Library(engine, Box::new(cache)))
    }
}
