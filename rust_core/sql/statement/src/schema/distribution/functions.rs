//! The names and parameters of the functions that change distributions.

use phantom_types::TypeId;

/// `text[]`
const TEXTS: TypeId = TypeId(1009);
/// `integer[]`
const INTEGERS: TypeId = TypeId(1007);

/// A function of Citus that changes a table's shards or partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DistributionFunction {
    /// `create_distributed_table`
    Distribute,
    /// `create_distributed_table_concurrently`
    DistributeConcurrently,
    /// `create_reference_table`
    Reference,
    /// `undistribute_table`
    Undistribute,
    /// `alter_distributed_table`
    Alter,
    /// `citus_split_shard_by_split_points`
    SplitShard,
    /// `isolate_tenant_to_new_shard`
    IsolateTenant,
    /// `create_time_partitions`
    CreateTimePartitions,
    /// `drop_old_time_partitions`, which is a procedure.
    DropTimePartitions,
    /// `citus_schema_distribute`
    DistributeSchema,
    /// `citus_schema_undistribute`
    UndistributeSchema,
    /// `phantom_database_distribute`
    DistributeDatabase,
    /// `phantom_database_undistribute`
    UndistributeDatabase,
    /// `citus_add_local_table_to_metadata`. Every node already serves local tables, so it only checks.
    AddLocal,
    /// `truncate_local_data_after_distributing_table`. Distributing leaves no local rows, so it only checks.
    TruncateLocal,
    /// `create_distributed_function`. Every node already has all routines, so it only checks.
    Function,
}

impl DistributionFunction {
    /// The function of this name.
    pub fn named(name: &str) -> Option<Self> {
        let all = [
            Self::Distribute,
            Self::DistributeConcurrently,
            Self::Reference,
            Self::Undistribute,
            Self::Alter,
            Self::CreateTimePartitions,
            Self::DropTimePartitions,
            Self::SplitShard,
            Self::IsolateTenant,
            Self::DistributeSchema,
            Self::UndistributeSchema,
            Self::DistributeDatabase,
            Self::UndistributeDatabase,
            Self::AddLocal,
            Self::TruncateLocal,
            Self::Function,
        ];
        all.into_iter().find(|function| function.tag().strip_suffix("()") == Some(name))
    }

    /// Its name in messages.
    pub fn tag(self) -> &'static str {
        match self {
            Self::Distribute => "create_distributed_table()",
            Self::DistributeConcurrently => "create_distributed_table_concurrently()",
            Self::Reference => "create_reference_table()",
            Self::Undistribute => "undistribute_table()",
            Self::Alter => "alter_distributed_table()",
            Self::SplitShard => "citus_split_shard_by_split_points()",
            Self::IsolateTenant => "isolate_tenant_to_new_shard()",
            Self::CreateTimePartitions => "create_time_partitions()",
            Self::DropTimePartitions => "drop_old_time_partitions()",
            Self::DistributeSchema => "citus_schema_distribute()",
            Self::UndistributeSchema => "citus_schema_undistribute()",
            Self::DistributeDatabase => "phantom_database_distribute()",
            Self::UndistributeDatabase => "phantom_database_undistribute()",
            Self::AddLocal => "citus_add_local_table_to_metadata()",
            Self::TruncateLocal => "truncate_local_data_after_distributing_table()",
            Self::Function => "create_distributed_function()",
        }
    }

    /// The names and types of its parameters.
    pub fn parameters(self) -> &'static [(&'static str, TypeId)] {
        const TABLE: (&str, TypeId) = ("table_name", TypeId::REGCLASS);
        const COLUMN: (&str, TypeId) = ("distribution_column", TypeId::TEXT);
        const COLOCATE: (&str, TypeId) = ("colocate_with", TypeId::TEXT);
        const MODE: (&str, TypeId) = ("shard_transfer_mode", TypeId::TEXT);
        const COUNT: (&str, TypeId) = ("shard_count", TypeId::INT4);
        match self {
            Self::Distribute | Self::DistributeConcurrently => {
                &[TABLE, COLUMN, ("distribution_type", TypeId::TEXT), COLOCATE, COUNT]
            }
            Self::Reference => &[TABLE],
            Self::DistributeDatabase | Self::UndistributeDatabase => &[],
            Self::CreateTimePartitions => &[
                TABLE,
                ("partition_interval", TypeId::INTERVAL),
                ("end_at", TypeId::TIMESTAMPTZ),
                ("start_from", TypeId::TIMESTAMPTZ),
            ],
            Self::DropTimePartitions => &[TABLE, ("older_than", TypeId::TIMESTAMPTZ)],
            Self::SplitShard => {
                &[("shard_id", TypeId::INT8), ("split_points", TEXTS), ("node_ids", INTEGERS), MODE]
            }
            Self::IsolateTenant => {
                &[TABLE, ("tenant_id", TypeId::TEXT), ("cascade_option", TypeId::TEXT), MODE]
            }
            Self::DistributeSchema | Self::UndistributeSchema => {
                &[("schemaname", TypeId::REGNAMESPACE)]
            }
            Self::Function => &[
                ("function_name", TypeId::REGPROCEDURE),
                ("distribution_arg_name", TypeId::TEXT),
                COLOCATE,
                ("force_delegation", TypeId::BOOL),
            ],
            Self::TruncateLocal => &[("function_name", TypeId::REGCLASS)],
            Self::Undistribute | Self::AddLocal => {
                &[TABLE, ("cascade_via_foreign_keys", TypeId::BOOL)]
            }
            Self::Alter => {
                &[TABLE, COLUMN, COUNT, COLOCATE, ("cascade_to_colocated", TypeId::BOOL)]
            }
        }
    }

    /// How many leading parameters have no default.
    pub fn required(self) -> usize {
        match self {
            Self::DistributeDatabase | Self::UndistributeDatabase => 0,
            Self::CreateTimePartitions => 3,
            Self::Distribute
            | Self::DistributeConcurrently
            | Self::SplitShard
            | Self::IsolateTenant
            | Self::DropTimePartitions => 2,
            _ => 1,
        }
    }

    /// Whether it splits a shard.
    pub fn is_split(self) -> bool {
        matches!(self, Self::SplitShard | Self::IsolateTenant)
    }

    /// The type of its result.
    pub fn result_type(self) -> TypeId {
        match self {
            Self::IsolateTenant => TypeId::INT8,
            Self::CreateTimePartitions => TypeId::BOOL,
            _ => TypeId::VOID,
        }
    }

    /// Whether it runs by CALL.
    pub fn is_procedure(self) -> bool {
        self == Self::DropTimePartitions
    }

    /// Whether a user's routine of its name takes its place. Releases without it have run such routines.
    pub fn yields_to_routines(self) -> bool {
        self.is_split() || matches!(self, Self::CreateTimePartitions | Self::DropTimePartitions)
    }
}
