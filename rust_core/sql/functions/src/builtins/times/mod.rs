//! Functions of dates, times and intervals.

pub(crate) mod datetime;
pub(crate) mod interval;
pub(crate) mod make;
pub(crate) mod periods;
