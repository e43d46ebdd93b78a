//! Descriptors and statistics keep the bytes of release 0.3.0, with each optional field set and unset.

use phantom_base::golden::assert_golden;
use phantom_types::vector::distance::Metric;
use phantom_types::{Datum, Label, TypeId};

use super::*;

fn formula(text: &str) -> Formula {
    Formula { text: format!("({text})"), shown: text.into() }
}

fn key_expression() -> KeyExpression {
    let formula = formula("$1 + 1");
    KeyExpression {
        name: "e".into(),
        ty: TypeId::INT4,
        collation: Collation::C,
        formula,
        is_call: true,
    }
}

fn columns() -> Vec<Column> {
    let plain = Column::new("a", TypeId::INT4);
    vec![
        Column { not_null: true, typmod: 5, ..plain.clone() },
        Column { collation: Collation::Posix, ..plain.clone() },
        Column { default: Some(ColumnDefault::Expression("1".into())), ..plain.clone() },
        Column { default: Some(ColumnDefault::Sequence(7, Identity::Always)), ..plain.clone() },
        Column { missing: Some(vec![0, 0, 0, 1]), ..plain.clone() },
        Column { is_dropped: true, ..plain.clone() },
        Column { generated: Some(formula("$1")), ..plain.clone() },
        Column { domain: Some(20_002), ..plain },
    ]
}

fn checks() -> Vec<Check> {
    let Formula { text: condition, shown } = formula("$1 > 0");
    let plain = Check { oid: 8, name: "c".into(), condition, shown, ..Check::default() };
    vec![
        plain.clone(),
        Check { is_not_valid: true, ..plain.clone() },
        Check { is_no_inherit: true, ..plain.clone() },
        Check { comment: Some("why".into()), ..plain },
    ]
}

fn indexes() -> Vec<Index> {
    let key = IndexKey { descending: true, pattern_class: Some(1), ..IndexKey::of(1) };
    let plain =
        Index { oid: 8, storage_id: 9, name: "i".into(), keys: vec![key], ..Index::default() };
    let hnsw = Hnsw {
        metric: Metric::Cosine,
        ty: TypeId::HALFVEC,
        is_converted: true,
        is_ivfflat: false,
        m: Some(16),
        ef_construction: None,
    };
    let inverted = Inverted { kind: InvertedKind::Gist, classes: vec![Some(NamedClass::Trigram)] };
    let exclusion = Exclusion {
        method: Some(InvertedKind::Gist),
        operators: vec![ExclusionOperator::Overlaps],
        positions: vec![0],
    };
    vec![
        Index { is_unique: true, ..plain.clone() },
        Index { is_constraint: true, condition: Some(formula("$1 > 0")), ..plain.clone() },
        Index { keys: vec![IndexKey::of(0)], expressions: vec![key_expression()], ..plain.clone() },
        Index { method: Method::Hnsw(hnsw), ..plain.clone() },
        Index { method: Method::Inverted(inverted), ..plain.clone() },
        Index { nulls_are_equal: true, included: vec![1], ..plain.clone() },
        Index { deferrable: DeferrableKey::of(Deferral::Initial, true), ..plain.clone() },
        Index { keys: vec![IndexKey { collation: Some(Collation::C), ..key }], ..plain.clone() },
        Index { exclusion: Some(exclusion), ..plain },
    ]
}

fn foreign_keys() -> Vec<ForeignKey> {
    let plain = ForeignKey {
        oid: 8,
        name: "f".into(),
        columns: vec![1],
        parent: 9,
        parent_columns: vec![2],
        on_delete: Referential::SetNull,
        on_update: Referential::Restrict,
        ..ForeignKey::default()
    };
    let disabled = DisabledSides { child: false, parent: true };
    vec![
        plain.clone(),
        ForeignKey { set_columns: vec![1], ..plain.clone() },
        ForeignKey { deferral: Deferral::Possible, is_full: true, disabled, ..plain.clone() },
        ForeignKey { branch: Some(10), ..plain },
    ]
}

fn table() -> Table {
    Table {
        oid: 20_000,
        version: 2,
        storage_id: 20_001,
        colocation: 1,
        schema: "s".into(),
        name: "t".into(),
        columns: vec![Column::new("a", TypeId::INT4)],
        primary_key: vec![1],
        primary_key_name: "k".into(),
        ..Table::default()
    }
}

fn table_with_options() -> Table {
    let trigger = Trigger {
        oid: 7,
        name: "g".into(),
        function: 8,
        columns: vec![0],
        ..Trigger::of_type_bits(17)
    };
    let statistics = StatisticsObject {
        oid: 9,
        schema: "s".into(),
        name: "o".into(),
        owner: 10,
        kinds: "d".into(),
        columns: vec![1],
        expressions: vec![],
        target: -1,
    };
    let keys = vec![key_expression()];
    Table {
        comments: vec![Comment { class: 1259, oid: 7, column: 1, text: "x".into() }],
        access: Access::of(20_010),
        prefixes: KeyPrefixes { key: Some("k:".into()), follow: None },
        search_mapping: Some("{}".into()),
        hints: vec![Hint { of: 1, column: 2, name: "n".into(), value: "v".into() }],
        triggers: vec![trigger],
        security: RowSecurity { is_enabled: true, ..RowSecurity::default() },
        partitioning: Some(Partitioning { strategy: Strategy::Hash, keys, partitions: vec![7] }),
        partition: Some(Partition { parent: 6, bound: PartitionBound::Hash(4, 1) }),
        inheritance: Inheritance { parents: vec![5], ..Inheritance::default() },
        statistics: vec![statistics],
        ..table()
    }
}

fn tables() -> Vec<Table> {
    let sequence = Sequence { start: 3, increment: 2, cache: 4, ..Sequence::of(TypeId::INT2) };
    let restarted = Sequence { restart: Some(5), cycles: true, owner: Some((7, 1)), ..sequence };
    let view = Some(View { text: "q".into(), tables: vec![], types: vec![] });
    let mut split = Sharding::new(1, 2, 4);
    let splits = vec![Split { parent: 2, first_set: 9, points: vec![5] }];
    split.map = split.map.with_splits(splits).unwrap();
    let distributions = [
        Distribution::Reference,
        Distribution::Proxied,
        Distribution::home(7),
        Distribution::Hash(Sharding::new(1, 2, 4)),
        Distribution::Hash(split),
    ];

    let mut tables = vec![
        Table { columns: columns(), ..table() },
        Table { indexes: indexes(), ..table() },
        Table { checks: checks(), foreign_keys: foreign_keys(), referenced_by: vec![5], ..table() },
        Table { sequence: Some(sequence), ..table() },
        Table { sequence: Some(restarted), ..table() },
        Table { view: view.clone(), ..table() },
        Table { view, is_populated: Some(false), ..table() },
        table_with_options(),
    ];
    tables.extend(distributions.map(|distribution| Table { distribution, ..table() }));
    tables
}

fn namespaces() -> Vec<Namespace> {
    let plain = Namespace { oid: 20_000, version: 2, name: "s".into(), ..Namespace::default() };
    vec![
        plain.clone(),
        Namespace { comment: Some("x".into()), database: Some(5), ..plain.clone() },
        Namespace { is_dropped: true, access: Some(Access::of(10)), home: Some(7), ..plain },
    ]
}

fn roles() -> Vec<Role> {
    let plain = Role {
        oid: 20_000,
        version: 2,
        name: "r".into(),
        attributes: 18,
        connection_limit: -1,
        ..Role::default()
    };
    let full = Role {
        valid_until: Some(-5),
        password: Some("p".into()),
        member_of: vec![Membership { role: 7, grantor: 10, ..Membership::default() }],
        settings: vec![("a".into(), "b".into())],
        comment: Some("x".into()),
        ..plain.clone()
    };
    vec![plain, full]
}

fn databases() -> Vec<Database> {
    let plain = Database {
        oid: 20_000,
        version: 2,
        name: "d".into(),
        ..Database::clone(Database::first())
    };
    let default = DefaultAccess { oid: 7, schema: 8, kind: "r".into(), access: Access::of(10) };
    let publication = Publication {
        oid: 7,
        name: "p".into(),
        owner: 10,
        has_all_tables: true,
        actions: "iu".into(),
        is_via_root: false,
        tables: vec![(1, 2)],
        schemas: vec![],
    };
    let collation = UserCollation { collation: Collation::Posix, owner: 10, comment: "x".into() };
    vec![
        plain.clone(),
        Database {
            comment: Some("x".into()),
            settings: vec![(0, "a".into(), "b".into())],
            ..plain.clone()
        },
        Database { default_access: vec![default], ..plain.clone() },
        Database { home: Some(7), ..plain.clone() },
        Database { publications: vec![publication], ..plain.clone() },
        Database { first_home: Some(8), ..plain.clone() },
        Database { collation: Collation::C, collations: vec![collation], ..plain.clone() },
        Database { is_template: true, ..plain.clone() },
        Database { allows_connections: false, ..plain },
    ]
}

fn user_types() -> Vec<UserType> {
    let first_with = |is_kind: fn(TypeId) -> bool| {
        let oids =
            (0..16).flat_map(|high| (20_000..20_016).step_by(2).map(move |low| high << 28 | low));
        oids.into_iter().find(|oid| is_kind(TypeId(*oid))).unwrap()
    };
    let plain =
        UserType { version: 2, schema: "s".into(), name: "u".into(), ..UserType::default() };
    let labels = [Label { oid: 7, position: 8, text: "l".into() }].into();
    let columns = vec![Column::new("a", TypeId::INT4)];
    vec![
        UserType {
            oid: first_with(TypeId::is_enum),
            labels,
            comment: Some("x".into()),
            ..plain.clone()
        },
        UserType {
            oid: first_with(TypeId::is_domain),
            columns: columns.clone(),
            checks: checks(),
            ..plain.clone()
        },
        UserType { oid: first_with(TypeId::is_composite), columns, ..plain.clone() },
        UserType { oid: first_with(TypeId::is_composite), ..plain },
    ]
}

fn routines() -> Vec<Routine> {
    let declared = Declared::Row(7);
    let plain = Routine {
        oid: 20_000,
        version: 2,
        schema: "s".into(),
        name: "f".into(),
        is_procedure: false,
        language: Language::Sql,
        parameters: vec![Parameter { name: None, mode: Mode::In, declared, default: None }],
        result: Declared::Void,
        returns_set: true,
        volatility: Volatility::Stable,
        is_strict: false,
        is_security_definer: true,
        settings: vec![("a".into(), "b".into())],
        source: "body".into(),
        program: None,
        access: Access::of(10),
        comment: Some("x".into()),
        hints: RoutineHints::default(),
        standard_body: None,
        aggregate: None,
    };
    let aggregate = UserAggregate {
        state_type: 23,
        transition: 7,
        finish: 8,
        initial: None,
        has_extra_arguments: true,
    };
    let full = Routine {
        is_procedure: true,
        is_security_definer: false,
        program: Some("{}".into()),
        standard_body: Some("RETURN 1".into()),
        aggregate: Some(aggregate),
        ..plain.clone()
    };
    vec![plain, full]
}

#[test]
fn descriptors_keep_their_bytes() {
    let mut objects: Vec<Object> = tables().into_iter().map(Object::from).collect();
    objects.extend(namespaces().into_iter().map(Object::from));
    objects.extend(roles().into_iter().map(Object::from));
    objects.extend(databases().into_iter().map(Object::from));
    objects.extend(user_types().into_iter().map(Object::from));
    objects.extend(routines().into_iter().map(Object::from));
    assert_golden(include_str!("objects.hex"), &objects, Object::encode, Object::decode);
}

#[test]
fn statistics_keep_their_bytes() {
    let column = ColumnStatistics {
        column: 2,
        ty: (TypeId::TEXT, -1),
        nulls: 0.25,
        width: 5,
        distinct: -0.5,
        common: vec![(Datum::text("a").into(), 0.75)],
        bounds: vec![Datum::text("b").into(), Datum::text("c").into()],
        correlation: Some(-1.0),
    };
    let columns = vec![column.clone(), ColumnStatistics { correlation: None, ..column }];
    let counted = Statistics { rows: Some(4.0), bytes: 9.0, stored_bytes: 7, columns };
    let uncounted = Statistics { rows: None, columns: vec![], ..counted.clone() };
    let decode = |bytes: &[u8]| Statistics::decode(bytes).ok().flatten().ok_or(());
    assert_golden(
        include_str!("statistics.hex"),
        &[counted, uncounted],
        Statistics::encode,
        decode,
    );
}
