//! The work of the parse pool: splitting a text into statements, and binding them.

use phantom_base::Error;
use phantom_base::sync::Arc;
use phantom_binder::bind;
use phantom_catalog::CatalogSnapshot;
use phantom_parser::Splitter;
use phantom_parser::{Shape, charged};
use phantom_protocol::scram::{Source, Verifier};
use phantom_settings::Settings;
use phantom_statement::partition_choice::Selection;
use phantom_statement::routine;
use phantom_statement::schema::{Exemptions, Password};
use phantom_types::EvalContext;

use crate::pg::Piece;

/// The result of processing a text.
pub enum Bound {
    Pieces(Vec<Piece>),
    Statement(Arc<phantom_statement::Prepared>),
    Nested(routine::Bound),
}

impl Bound {
    /// The statement, if the text is a single one.
    pub fn statement(&self) -> Option<&phantom_statement::Prepared> {
        match self {
            Self::Pieces(pieces) => pieces.first()?.prepared.as_deref(),
            Self::Statement(statement) | Self::Nested(routine::Bound::Statement(statement)) => {
                Some(statement)
            }
            Self::Nested(_) => None,
        }
    }
}

/// The remaining work on a text.
pub enum TextWork {
    Split(Splitter, Option<Arc<Shape>>),
    Prepare(Arc<str>, Vec<u32>),
    Step(Arc<str>, Arc<Exemptions>),
    Again(Arc<phantom_statement::Prepared>),
    Nested(Arc<routine::Binding>),
    Partitions(Arc<phantom_statement::Prepared>, Selection),
}

pub enum Stepped {
    Done(Bound),
    More(TextWork),
}

/// The session state that the parse pool needs.
pub struct Task {
    pub catalog: Arc<CatalogSnapshot>,
    pub settings: Settings,
    pub objects: bind::SessionObjects,
    pub role: String,
    pub eval: EvalContext,
    /// The source of password salts.
    pub source: Source,
}

impl Task {
    fn context(&self) -> bind::SessionContext<'_> {
        let Self { catalog, settings, role, eval, .. } = self;
        bind::SessionContext {
            catalog,
            settings,
            role,
            eval,
            session: Some(&self.objects),
            ddl: phantom_ddl::bind_ddl,
        }
    }

    fn prepare(
        &self,
        text: &str,
        types: &[u32],
    ) -> Result<Arc<phantom_statement::Prepared>, Error> {
        bind::prepare(text, types, self.context()).map(|prepared| self.with_verifier(prepared))
    }

    /// Replaces a plain password with its verifier.
    fn with_verifier(
        &self,
        mut prepared: phantom_statement::Prepared,
    ) -> Arc<phantom_statement::Prepared> {
        if let Some(password) = prepared.password_mut()
            && let Password::Plaintext(plaintext) = password
        {
            let mut source = self.source.clone();
            *password = Password::Hashed(match Verifier::read(plaintext) {
                // Like `PASSWORD ''`, the verifier of an empty password clears the password.
                Some(verifier) if verifier.is_of("") => String::new(),
                Some(verifier) => verifier.to_string(),
                None => Verifier::of(plaintext, source.draw()).to_string(),
            });
        }
        Arc::new(prepared)
    }

    /// Does the next piece of work. Its syntax trees count toward the memory of statements meanwhile.
    pub fn step(&self, work: TextWork) -> Result<Stepped, Error> {
        charged(|| self.advance(work))
    }

    fn advance(&self, work: TextWork) -> Result<Stepped, Error> {
        Ok(match work {
            TextWork::Prepare(text, types) => {
                Stepped::Done(Bound::Statement(self.prepare(&text, &types)?))
            }
            TextWork::Step(text, exemptions) => {
                let step = bind::prepare_step(&text, &exemptions, self.context())?;
                Stepped::Done(Bound::Statement(Arc::new(step)))
            }
            TextWork::Again(old) => {
                let new = bind::prepare_again(&old, &declared_types(&old), self.context())?;
                Stepped::Done(Bound::Statement(self.with_verifier(new)))
            }
            TextWork::Partitions(statement, selection) => Stepped::Done(Bound::Statement(
                bind::prepare_partitions(&statement, selection, self.context())?,
            )),
            TextWork::Nested(binding) => {
                Stepped::Done(Bound::Nested(match bind::bind_nested(&binding, self.context())? {
                    routine::Bound::Statement(statement) => routine::Bound::Statement(
                        self.with_verifier(Arc::unwrap_or_clone(statement)),
                    ),
                    bound => bound,
                }))
            }
            TextWork::Split(mut splitter, shape) => {
                if charged(|| splitter.step())? {
                    return Ok(Stepped::More(TextWork::Split(splitter, shape)));
                }
                let mut pieces = self.pieces(splitter.finish())?;
                if let ([piece], Some(shape)) = (pieces.as_mut_slice(), shape) {
                    self.share(piece, &shape);
                }
                Stepped::Done(Bound::Pieces(pieces))
            }
        })
    }

    /// Replaces a piece's statement with that of its shape, if the two differ only in their
    /// literals.
    fn share(&self, piece: &mut Piece, shape: &Shape) {
        let whole = piece.prepared.as_ref();
        let shared =
            whole.and_then(|whole| super::shape::prepare_shape(shape, whole, self.context()));
        if let Some((shared, values)) = shared {
            (piece.prepared, piece.values) = (Some(Arc::new(shared)), values);
        }
    }

    fn pieces(&self, pieces: Vec<phantom_parser::Piece>) -> Result<Vec<Piece>, Error> {
        let is_one = pieces.len() == 1;
        let mut split = Vec::with_capacity(pieces.len());
        for piece in pieces {
            let prepared = if is_one {
                let bound = self.prepare(&piece.text, &[]);
                Some(bound.map_err(|error| with_text_position(error, piece.offset))?)
            } else {
                None
            };
            split.push(Piece {
                text: Arc::from(piece.text),
                offset: piece.offset,
                is_write: piece.is_write,
                prepared,
                values: Vec::new(),
            });
        }
        Ok(split)
    }
}

/// Converts an error's position within a piece to a position in the whole text.
fn with_text_position(error: Error, offset: u32) -> Error {
    let position = error.position;
    if position == 0 { error } else { error.with_position(position + offset) }
}

/// The text of a statement, and the work that binds it again.
pub fn bound_anew(old: &Arc<phantom_statement::Prepared>) -> (Arc<str>, TextWork) {
    let work = match &old.exemptions {
        Some(exemptions) => TextWork::Step(old.text.clone(), Arc::clone(exemptions)),
        None => TextWork::Again(Arc::clone(old)),
    };
    (old.text.clone(), work)
}

/// The type OIDs of a statement's parameters, which must stay the same when it is bound again.
pub fn declared_types(statement: &phantom_statement::Prepared) -> Vec<u32> {
    let domain =
        |at| statement.parameter_domains.get(&at).filter(|declaration| declaration.is_declared);
    statement
        .parameters
        .iter()
        .enumerate()
        .map(|(at, ty)| domain(at).map_or(ty.0, |declaration| declaration.oid))
        .collect()
}

/// Whether a session may use a statement that was kept, by itself or in the plan cache.
pub fn is_valid(
    prepared: &phantom_statement::Prepared,
    catalog: &CatalogSnapshot,
    settings: &Settings,
) -> bool {
    let exists =
        |(schema, name): &(String, String)| catalog.routines(schema, name).next().is_some();
    let is_overloaded = catalog.has_routines() && prepared.absent_routines.iter().any(exists);
    !is_overloaded
        && prepared.schema_usage.is_current(catalog)
        && prepared.is_bound_for(settings)
        && !prepared.is_bound_for_one_run()
        && is_current(prepared, catalog)
}

/// Whether the tables of a statement are still those that it was bound to.
pub fn is_current(prepared: &phantom_statement::Prepared, catalog: &CatalogSnapshot) -> bool {
    let mut looked_for = prepared.looked_for.iter();
    if looked_for.any(|(name, was_there)| catalog.has_name(name) != *was_there)
        || prepared.catalog_version.is_some_and(|version| version != catalog.version())
        || prepared.view_dependencies.iter().any(|table| !catalog.holds(table))
        || prepared.named.iter().any(|oid| !catalog.has_object(*oid))
        || prepared.types.iter().any(|ty| catalog.user_type_by_oid(ty.oid) != Some(ty))
    {
        return false;
    }
    if let phantom_statement::Body::Schema(change) = &prepared.body {
        return change.is_current(catalog);
    }
    let Some(planned) = prepared.query() else { return true };
    let mut sequences = planned.sequences.iter();
    let has_tables = || planned.tables.iter().all(|table| catalog.holds(table));
    planned
        .choice
        .as_ref()
        .map_or_else(has_tables, |choice| choice.check_tables(catalog.version(), has_tables))
        && sequences.all(|(oid, _)| catalog.table_by_oid(*oid).is_some())
}
