//! Values and columns of values. They are one recursive type: a value may be an array, an array
//! holds a column, and a column may hold arrays.

pub mod array;
pub mod batch;
pub mod datum;
