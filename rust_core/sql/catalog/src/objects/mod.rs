//! The catalog as the binder sees it: descriptors, and one immutable snapshot of them all.

mod array_names;
mod bound_name;
pub mod built_in_routines;
mod changed_settings;
mod check;
mod codec;
#[cfg(test)]
mod codec_tests;
mod collation;
mod descriptor;
mod distribution;
mod exclusion;
#[cfg(test)]
mod golden;
mod index_key;
mod inheritance;
pub mod large_objects;
mod namespace;
mod object;
mod outdated;
mod partition;
mod policy;
mod publication;
mod roles;
mod routine;
mod rules;
mod sequence;
mod snapshot;
mod statistics;
pub mod system;
mod terms;
mod trigger;
mod user_aggregate;
mod user_type;
mod view;

pub use bound_name::BoundName;
pub use changed_settings::ChangedSettings;
pub use check::REGCLASS_CAST;
pub use collation::{Collation, Locale, UserCollation};
pub use descriptor::{
    Column, ColumnDefault, Hint, Hnsw, Identity, Inverted, InvertedKind, KeyPrefixes, Method,
    NamedClass, StatisticsObject, Table, class_refuses, layout_of, types_in,
};
pub use distribution::{
    Distribution, FIRST_SHARD_SET, SHARD_COUNT_MAX, SHARD_ID_FACTOR, Sets, Shard, ShardMap,
    Sharding, Split, only_home,
};
pub use exclusion::{Exclusion, ExclusionOperator};
pub use index_key::{IndexKey, PATTERN_CLASSES};
pub use inheritance::Inheritance;
pub use namespace::{CATALOG_SET, Namespace};
pub use object::Object;
pub use outdated::ClearedIndexes;
pub use partition::{BoundValue, Partition, PartitionBound, Partitioning, Strategy};
use phantom_types::FIRST_USER_OID;
use phantom_types::signature::Volatility;
pub use policy::{Policy, PolicyCondition, RowSecurity};
pub use publication::Publication;
pub use roles::access::{Access, Grant, PUBLIC_ROLE, rights_to};
pub use roles::database::{
    DATABASE_SEPARATOR, Database, DefaultAccess, FIRST_DATABASE, schema_shown,
};
pub use roles::{Attribute, Membership, POSTGRES, Role};
pub use routine::{Declared, Language, Mode, Parameter, Routine, RoutineHints, may_ask_for_type};
pub use rules::{
    Check, Comment, DeferrableKey, Deferral, DisabledSides, ForeignKey, Formula, Index,
    KeyExpression, Referential,
};
pub use sequence::{LAST_VALUE, NEXTVAL, Position, SETVAL, STATE, Sequence};
pub use snapshot::{CatalogSnapshot, counted, descriptors_visited};
pub use statistics::{BY_OID, ColumnStatistics, KeyedValue, STATISTICS, Statistics, place_of};
pub use system::NO_COLOCATION;
pub use terms::Term;
pub use trigger::{Event, Firing, Timing, Trigger, TriggerConstraint};
pub use user_aggregate::UserAggregate;
pub use user_type::UserType;
pub use view::{View, ViewTable, ViewType};
