//! Hashes the terms, positions, columns and vectors of a segment, for an audit.

use phantom_base::Result;
use tantivy::postings::Postings;
use tantivy::schema::IndexRecordOption;
use tantivy::{DocSet, TERMINATED};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Column, Level, TextBody, failed, field_name, field_of};
use crate::search::mapping::{FieldType, Mapping};

/// One sum for each field that the mapping had when the segment was built. See `Format::digest`.
pub(super) fn of_fields(
    mapping: &Mapping,
    body: &TextBody,
    seeds: &[Option<u64>],
) -> Result<Vec<u64>> {
    let is_known = |at: &usize| body.level(0).is_some_and(|root| root.has_field(*at));
    let result_field_collation = |at: usize| {
        let field = &mapping.fields[at];
        if let Some(vectors) = body.vectors.get(&at) {
            return Ok(vectors.digest(seeds));
        }
        let Some(level) = body.level(field.level) else { return Ok(0) };
        let levels = mapping.levels_between(field.level, 0)?;
        let seed_of = |doc| seeds[body.ancestor(&levels, doc) as usize];
        let has_terms = matches!(field.ty, FieldType::Text | FieldType::Keyword);
        let terms = if has_terms { of_terms(level, at, seed_of)? } else { 0 };
        Ok(terms.wrapping_add(of_column(level, at, seed_of)?))
    };
    (0..mapping.fields.len()).take_while(is_known).map(result_field_collation).collect()
}

fn of_terms(level: &Level, at: usize, seed_of: impl Fn(u32) -> Option<u64>) -> Result<u64> {
    let index = level.reader().inverted_index(field_of(at)).map_err(failed)?;
    let mut terms = index.terms().stream().map_err(failed)?;
    let mut positions = Vec::new();
    let mut sum = 0_u64;
    while let Some((term, info)) = terms.next() {
        let record = IndexRecordOption::WithFreqsAndPositions;
        let mut postings = index.read_postings_from_terminfo(info, record).map_err(failed)?;
        while postings.doc() != TERMINATED {
            if let Some(seed) = seed_of(postings.doc()) {
                postings.positions(&mut positions);
                let add = |hash, position: &u32| xxh3_64_with_seed(&position.to_le_bytes(), hash);
                sum = sum.wrapping_add(positions.iter().fold(xxh3_64_with_seed(term, seed), add));
            }
            postings.advance();
        }
    }
    Ok(sum)
}

fn of_column(level: &Level, at: usize, seed_of: impl Fn(u32) -> Option<u64>) -> Result<u64> {
    // `Level::column` would keep every column in memory.
    let Some(column) = Column::open(level.reader(), &field_name(at))? else { return Ok(0) };
    let mut sum = 0_u64;
    for doc in 0..level.doc_count() as u32 {
        let Some(seed) = seed_of(doc) else { continue };
        for value in column.doc_values(doc) {
            let number = value.to_le_bytes();
            let bytes = if column.keyword_count() > 0 { column.keyword(value) } else { &number };
            sum = sum.wrapping_add(xxh3_64_with_seed(bytes, !seed));
        }
    }
    Ok(sum)
}
