//! The rows of large objects: one for each object, and one for each page that was written.
//!
//! Missing bytes below an object's size read as zeros. A write first updates the object's row, whose lock orders the
//! writers, and gives it a new version.

use std::ops::Range;

use phantom_base::{Error, sqlstate};
use phantom_types::{Datum, TypeId};

use crate::built_in::{Answer, Pass, array, elements, oid};
use crate::context::Step;

/// The size of a page, as in PostgreSQL.
const PAGE_BYTES: i64 = 2_048;
/// The size of the largest object.
pub(super) const OBJECT_BYTES_MAX: i64 = i32::MAX as i64 * PAGE_BYTES;
/// The limit on the bytes that one call reads.
const READ_BYTES_MAX: i64 = 128 << 20;
/// The number of pages that one statement writes.
const WRITTEN_PAGES: i64 = 512;

/// An object's row.
pub(super) struct Object {
    pub oid: u32,
    pub size: i64,
    pub version: Datum,
    pub owner: u32,
    /// Roles with the masks of their privileges; `None` until the first GRANT or REVOKE.
    pub grants: Option<Vec<(u32, i32)>>,
}

fn bigint(value: i64) -> (TypeId, Datum) {
    (TypeId::INT8, Datum::Int8(value))
}

fn page_at(position: i64) -> (TypeId, Datum) {
    (TypeId::INT4, Datum::Int4((position / PAGE_BYTES) as i32))
}

fn length(bytes: i64) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// The position after some bytes.
pub(super) fn end_of(start: i64, bytes: &[u8]) -> i64 {
    start + bytes.len().cast_signed() as i64
}

/// Copies the bytes in which two pieces of an object overlap. Each begins at its position.
fn overlay(to: &mut [u8], to_start: i64, from: &[u8], from_start: i64) {
    let Range { start, end } =
        to_start.max(from_start)..end_of(to_start, to).min(end_of(from_start, from));
    if start < end {
        let within = |base: i64| length(start - base)..length(end - base);
        to[within(to_start)].copy_from_slice(&from[within(from_start)]);
    }
}

/// The position and the bytes of each page among some rows.
fn pages_of(answer: &Answer) -> impl Iterator<Item = (i64, &[u8])> {
    answer.iter().flat_map(|rows| rows.iter()).filter_map(|row| match row.as_slice() {
        [Datum::Int4(page), Datum::Bytes(data), ..] => {
            Some((i64::from(*page) * PAGE_BYTES, &**data))
        }
        _ => None,
    })
}

fn missing(object: u32) -> Error {
    Error::new(sqlstate::UNDEFINED_OBJECT, format!("large object {object} does not exist"))
}

impl Pass<'_, '_> {
    pub(super) fn run_all(&mut self, script: &str) -> Step {
        script.split_terminator(";\n").try_for_each(|statement| self.run(statement, &[]).map(drop))
    }

    /// Runs a statement that returns one row if the object of its first parameter exists.
    fn row_of(&mut self, object: u32, text: &str, others: &[(TypeId, Datum)]) -> Step<Vec<Datum>> {
        let answer = self.run(text, &[&[oid(object)], others].concat())?;
        Ok(answer.and_then(|rows| rows.first().cloned()).ok_or_else(|| missing(object))?)
    }

    pub(super) fn object(&mut self, object: u32) -> Step<Object> {
        self.object_with(object, "")
    }

    pub(super) fn locked_object(&mut self, object: u32) -> Step<Object> {
        self.object_with(object, "FOR UPDATE")
    }

    fn object_with(&mut self, object: u32, lock: &str) -> Step<Object> {
        let text = &format!(
            "SELECT owner, size, version, grantees, rights FROM pg_large_objects.objects WHERE oid = $1 {lock}"
        );
        let [Datum::Oid(owner), Datum::Int8(size), ref version, ref roles, ref rights] =
            self.row_of(object, text, &[])?[..]
        else {
            return Err(Error::new(
                sqlstate::DATA_CORRUPTED,
                "the table of large objects was altered",
            )
            .into());
        };
        let grants =
            elements(roles).into_iter().zip(elements(rights)).filter_map(|pair| match pair {
                (Datum::Oid(role), Datum::Int4(rights)) => Some((role, rights)),
                _ => None,
            });
        let grants = (!roles.is_null()).then(|| grants.collect());
        Ok(Object { oid: object, size, version: version.clone(), owner, grants })
    }

    pub(super) fn create_tables(&mut self) -> Step {
        match self.run("SELECT FROM pg_large_objects.objects LIMIT 0", &[])? {
            Some(_) => Ok(()),
            None => self.run_all(include_str!("schema.sql")),
        }
    }

    /// Creates an empty object. If `wanted` is 0, it picks a random OID, above those of the catalog and
    /// within the range of `integer`.
    pub(super) fn create(&mut self, wanted: u32) -> Step<u32> {
        let text = "INSERT INTO pg_large_objects.objects \
            VALUES (coalesce(nullif($1, 0::oid), (1e8 + random() * 2e9)::bigint::oid), $2, 0, gen_random_uuid()) \
            ON CONFLICT DO NOTHING RETURNING oid";
        loop {
            let Some(rows) = self.run(text, &[oid(wanted), oid(self.caller)])? else {
                // Another session creates the tables if it can, so that other creators need not wait for this transaction.
                // A SERIALIZABLE one could not commit after reading tables that are newer than its snapshot.
                let level =
                    "SELECT 1 WHERE current_setting('transaction_isolation') = 'serializable'";
                if self.run(level, &[])?.unwrap_or_default().is_empty() {
                    self.run("SELECT phantom_prepare_large_objects()", &[])?;
                }
                self.create_tables()?;
                continue;
            };
            if let Some([Datum::Oid(created)]) = rows.first().map(Vec::as_slice) {
                super::access::hold_role(self, self.caller)?;
                return Ok(*created);
            }
            if wanted != 0 {
                return Err(duplicate(wanted).into());
            }
        }
    }

    pub(super) fn unlink(&mut self, object: u32) -> Step {
        self.row_of(
            object,
            "DELETE FROM pg_large_objects.objects WHERE oid = $1 RETURNING 1",
            &[],
        )?;
        self.run("DELETE FROM pg_large_objects.comments WHERE oid = $1", &[oid(object)])?;
        self.run("DELETE FROM pg_large_objects.pg_largeobject WHERE loid = $1", &[oid(object)])
            .map(drop)
    }

    /// Reads up to `wanted` bytes. Returns them with the version that they belong to.
    pub(super) fn read(
        &mut self,
        object: &Object,
        start: i64,
        wanted: i64,
    ) -> Step<(Vec<u8>, Datum)> {
        let count_within = |size: i64| match wanted.min(size - start) {
            count @ ..=READ_BYTES_MAX => Ok(length(count)),
            _ => Err(Error::new(
                sqlstate::PROGRAM_LIMIT_EXCEEDED,
                "large object read request is too large",
            )
            .with_hint(format!("Read at most {READ_BYTES_MAX} bytes at a time."))),
        };
        if count_within(object.size)? == 0 {
            return Ok((Vec::new(), object.version.clone()));
        }

        // One statement reads the pages and the size, so that they belong together.
        let text = "SELECT pageno, data, NULL::bigint, NULL::uuid FROM pg_large_objects.pg_largeobject \
            WHERE loid = $1 AND pageno BETWEEN $2 AND $3 \
            UNION ALL SELECT NULL, NULL, size, version FROM pg_large_objects.objects WHERE oid = $1";
        let last = OBJECT_BYTES_MAX.min(start + wanted.min(READ_BYTES_MAX) - 1);
        let answer = self.run(text, &[oid(object.oid), page_at(start), page_at(last)])?;
        let found = answer
            .iter()
            .flat_map(|rows| rows.iter())
            .find_map(|row| Some((row[2].as_i64()?, row[3].clone())));
        let (size, version) = found.ok_or_else(|| missing(object.oid))?;
        let mut bytes = vec![0; count_within(size)?];
        pages_of(&answer).for_each(|(position, data)| overlay(&mut bytes, start, data, position));
        Ok((bytes, version))
    }

    pub(super) fn write(&mut self, object: u32, start: i64, bytes: &[u8]) -> Step {
        let end = end_of(start, bytes);
        if end > OBJECT_BYTES_MAX {
            let message = format!("invalid large object write request size: {}", bytes.len());
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message).into());
        }
        if bytes.is_empty() {
            return Ok(());
        }
        let text = "UPDATE pg_large_objects.objects SET size = greatest(size, $2), version = gen_random_uuid() \
            WHERE oid = $1 RETURNING 1";
        self.row_of(object, text, &[bigint(end)])?;

        // The first and the last page may keep some of their bytes.
        let text = "SELECT pageno, data FROM pg_large_objects.pg_largeobject WHERE loid = $1 AND pageno IN ($2, $3)";
        let edges = self.run(text, &[oid(object), page_at(start), page_at(end - 1)])?;
        let new_page = |position: i64| {
            let mut data = pages_of(&edges)
                .find(|(at, _)| *at == position)
                .map_or_else(Vec::new, |(_, old)| old.to_vec());
            data.resize(data.len().max(length(PAGE_BYTES.min(end - position))), 0);
            overlay(&mut data, position, bytes, start);
            (page_at(position).1, Datum::Bytes(data.into()))
        };
        for first in (start - start % PAGE_BYTES..end).step_by(length(WRITTEN_PAGES * PAGE_BYTES)) {
            self.put_pages(
                object,
                (first..end).step_by(length(PAGE_BYTES)).take(length(WRITTEN_PAGES)).map(new_page),
            )?;
        }
        Ok(())
    }

    /// Stores pages, given by their numbers and bytes.
    fn put_pages(&mut self, object: u32, pages: impl Iterator<Item = (Datum, Datum)>) -> Step {
        if self.script.skip_completed() {
            return Ok(());
        }
        let text = "INSERT INTO pg_large_objects.pg_largeobject SELECT $1, unnest($2), unnest($3) \
            ON CONFLICT (loid, pageno) DO UPDATE SET data = excluded.data";
        let (numbers, data): (Vec<_>, Vec<_>) = pages.unzip();
        self.run(
            text,
            &[oid(object), array(TypeId::INT4_ARRAY, &numbers), array(TypeId::BYTEA_ARRAY, &data)],
        )
        .map(drop)
    }

    /// Shortens or lengthens an object. As in PostgreSQL, its last page then ends at its size.
    pub(super) fn truncate(&mut self, object: u32, size: i64) -> Step {
        let text = "UPDATE pg_large_objects.objects SET size = $2, version = gen_random_uuid() \
            WHERE oid = $1 RETURNING 1";
        self.row_of(object, text, &[bigint(size)])?;
        let parameters = [oid(object), page_at(size)];
        self.run(
            "DELETE FROM pg_large_objects.pg_largeobject WHERE loid = $1 AND pageno > $2",
            &parameters,
        )?;

        let text = "SELECT pageno, data FROM pg_large_objects.pg_largeobject WHERE loid = $1 AND pageno = $2";
        let last = self.run(text, &parameters)?;
        let mut data = pages_of(&last).next().map_or_else(Vec::new, |(_, old)| old.to_vec());
        data.resize(length(size % PAGE_BYTES), 0);
        self.put_pages(object, std::iter::once((page_at(size).1, Datum::Bytes(data.into()))))
    }
}

/// The error for an OID that is taken, with the names that PostgreSQL reports.
fn duplicate(object: u32) -> Error {
    let constraint = "pg_largeobject_metadata_oid_index";
    let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
    let mut fields = Error::new(sqlstate::UNIQUE_VIOLATION, message).fields().clone();
    fields.detail = format!("Key (oid)=({object}) already exists.");
    fields.schema = "pg_catalog".into();
    fields.table = "pg_largeobject_metadata".into();
    fields.constraint = constraint.into();
    Error::from_fields(fields)
}
