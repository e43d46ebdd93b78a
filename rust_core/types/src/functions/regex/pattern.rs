//! A compiled regular expression with POSIX semantics: the leftmost match, and of those the
//! longest, or the shortest for a non-greedy pattern.
//!
//! One engine finds where a match starts, and a second explores all alternatives from there.

use std::cell::RefCell;
use std::ops::Range;

use phantom_base::Result;
use regex_automata::nfa::thompson::{self, pikevm::PikeVM};
use regex_automata::util::primitives::NonMaxUsize;
use regex_automata::{Anchored, Input, MatchKind, meta};

use super::syntax::{Flags, invalid, write};

/// The maximum size of a compiled pattern, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// The byte range of a match, followed by those of its capture groups.
pub(super) type Found = Vec<Option<Range<usize>>>;

/// A compiled pattern.
pub(super) struct Pattern {
    text: String,
    finder: meta::Regex,
    /// The second engine, built on first use when a match's extent or groups are needed.
    follower: RefCell<Option<Follower>>,
    is_shortest: bool,
    groups: usize,
}

struct Follower {
    engine: PikeVM,
    cache: regex_automata::nfa::thompson::pikevm::Cache,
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
            text: written.pattern,
            finder: finder.map_err(|_| too_complex())?,
            follower: RefCell::new(None),
            is_shortest: written.is_shortest,
            groups: written.groups,
        })
    }

    /// The number of capture groups.
    pub fn groups(&self) -> usize {
        self.groups
    }

    /// Whether the pattern matches anywhere in `text`.
    pub fn is_match(&self, text: &str) -> bool {
        self.finder.is_match(text)
    }

    /// The first match that starts at or after `from`.
    ///
    /// # Errors
    /// `2201B` if the pattern is too large for the second engine.
    pub fn find(&self, text: &str, from: usize) -> Result<Option<Found>> {
        let input = Input::new(text).range(from..);
        let Some(first) = self.finder.search(&input) else { return Ok(None) };
        let mut follower = self.follower.borrow_mut();
        let follower = match &mut *follower {
            Some(follower) => follower,
            none => none.insert(self.follower()?),
        };
        let input = input.range(first.start()..).anchored(Anchored::Yes).earliest(self.is_shortest);
        let mut slots: Vec<Option<NonMaxUsize>> = vec![None; (self.groups + 1) * 2];
        let found = follower.engine.search_slots(&mut follower.cache, &input, &mut slots);
        assert!(found.is_some(), "both engines find a match, or none");
        let (places, _) = slots.as_chunks::<2>();
        let place = |[start, end]: &[Option<NonMaxUsize>; 2]| {
            Some(start.as_ref()?.get()..end.as_ref()?.get())
        };
        Ok(Some(places.iter().map(place).collect()))
    }

    fn follower(&self) -> Result<Follower> {
        let config = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let engine = PikeVM::builder()
            .thompson(config)
            .configure(PikeVM::config().match_kind(MatchKind::All))
            .build(&self.text)
            .map_err(|_| too_complex())?;
        let cache = engine.create_cache();
        Ok(Follower { engine, cache })
    }
}

fn too_complex() -> phantom_base::Error {
    invalid("regular expression is too complex")
}
