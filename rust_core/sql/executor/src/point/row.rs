//! A stored row whose columns are decoded when an expression first reads them.

use std::cell::OnceCell;

use phantom_base::{Error, Result};
use phantom_ir::scalar::Columns;
use phantom_types::Datum;
use phantom_types::codec::row::{Row, RowLayout};

/// A row of relation 0. Each column is decoded at most once, since a large value may be read many times.
pub(super) struct LazyRow<'a> {
    row: Row<'a>,
    defaults: &'a [Datum],
    decoded: Vec<OnceCell<Datum>>,
}

impl<'a> LazyRow<'a> {
    pub fn open(layout: &'a RowLayout, bytes: &'a [u8]) -> Result<Self> {
        let decoded = vec![OnceCell::new(); layout.types().len()];
        Ok(Self { row: layout.open(bytes)?, defaults: layout.defaults(), decoded })
    }
}

impl Columns for LazyRow<'_> {
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum> {
        let at = usize::from(attnum).checked_sub(1);
        let Some(at) = at.filter(|at| relation == 0 && *at < self.decoded.len()) else {
            return Err(Error::internal(format!("column {relation}.{attnum} is not in the row")));
        };
        if let Some(value) = self.decoded[at].get() {
            return Ok(value.clone());
        }
        let value = self.row.column(at)?.unwrap_or_else(|| self.defaults[at].clone());
        Ok(self.decoded[at].get_or_init(|| value).clone())
    }
}
