//! Derives a scalar kernel and a batch kernel from one function over values.
//!
//! A *lane* is a column's vector whose type has been checked once, so batches need no `Datum`.
//! `map1` and `map2` apply a function to lanes, skipping NULLs and unselected rows so that these
//! raise no errors.

use std::sync::Arc;

use phantom_base::Result;
use phantom_memory::Meter;
use phantom_types::{
    Column, Datum, Interval, Nulls, Numeric, Selection, TextVector, TypeId, Values,
};

use crate::Argument;
use crate::kernel::{GROWN_BYTES, OperandType};

/// A type as kernels see it: how to read it from a datum or a lane, and how to build a column of
/// it.
pub(crate) trait Kind {
    /// A borrowed input value.
    type Ref<'a>: Copy;
    /// A borrowed vector of input values.
    type Lane<'a>: Copy;
    /// An owned result value.
    type Owned;
    /// A vector of result values.
    type Results;

    const TYPE: TypeId;
    /// Whether values vary in size, so that the meter must count their bytes.
    const VARIES: bool = false;

    fn of(datum: &Datum) -> Self::Ref<'_>;
    fn lane(values: &Values) -> Self::Lane<'_>;
    fn at(lane: Self::Lane<'_>, row: usize) -> Self::Ref<'_>;
    fn datum(value: Self::Owned) -> Datum;
    /// Creates an empty vector of results, with capacity for `rows` values.
    fn made(rows: usize) -> Self::Results;
    fn put(made: &mut Self::Results, value: Self::Owned);
    /// Appends placeholder values for skipped rows, until the length is `rows`.
    fn pad(made: &mut Self::Results, rows: usize);
    fn values(made: Self::Results) -> Values;
    /// The size of a result, for the meter; 0 if the type has a fixed size.
    fn bytes(_value: &Self::Owned) -> usize {
        0
    }
}

macro_rules! native {
    ($($kind:ident($variant:ident, $native:ty, $type:ident $(, $also:ident)?)),+) => { $(
        pub(crate) struct $kind;

        impl Kind for $kind {
            type Ref<'a> = $native;
            type Lane<'a> = &'a [$native];
            type Owned = $native;
            type Results = Vec<$native>;

            const TYPE: TypeId = TypeId::$type;

            fn of(datum: &Datum) -> $native {
                match datum {
                    Datum::$variant(value) $(| Datum::$also(_, value))? => *value,
                    _ => panic!("{datum:?} is not of type {}", Self::TYPE),
                }
            }

            fn lane(values: &Values) -> &[$native] {
                match values {
                    Values::$variant(values) => values,
                    _ => panic!("the column is not of type {}", Self::TYPE),
                }
            }

            #[inline]
            fn at(lane: Self::Lane<'_>, row: usize) -> Self::Ref<'_> {
                lane[row]
            }

            fn datum(value: $native) -> Datum {
                Datum::$variant(value)
            }

            fn made(rows: usize) -> Vec<$native> {
                Vec::with_capacity(rows)
            }

            #[inline]
            fn put(made: &mut Vec<$native>, value: $native) {
                made.push(value);
            }

            #[inline]
            fn pad(made: &mut Vec<$native>, rows: usize) {
                made.resize(rows, <$native>::default());
            }

            fn values(made: Vec<$native>) -> Values {
                Values::$variant(made)
            }
        }
    )+ };
}

native!(
    Bool(Bool, bool, BOOL),
    Int2(Int2, i16, INT2),
    Int4(Int4, i32, INT4),
    Int8(Int8, i64, INT8),
    Float4(Float4, f32, FLOAT4),
    Float8(Float8, f64, FLOAT8),
    Uuid(Uuid, [u8; 16], UUID),
    Lsn(Lsn, u64, PG_LSN),
    Date(Date, i32, DATE),
    TimestampTz(TimestampTz, i64, TIMESTAMPTZ),
    Timestamp(Timestamp, i64, TIMESTAMP),
    Time(Time, i64, TIME),
    Span(Interval, Interval, INTERVAL),
    Char(Char, u8, CHAR),
    Oid(Oid, u32, OID, Registered)
);

/// Defines kinds whose values are read by reference.
macro_rules! lent {
    ($($kind:ident($variant:ident, $owned:ty, $type:ident, $bytes:expr)),+) => { $(
        pub(crate) struct $kind;

        impl Kind for $kind {
            type Ref<'a> = &'a $owned;
            type Lane<'a> = &'a [$owned];
            type Owned = $owned;
            type Results = Vec<$owned>;

            const TYPE: TypeId = TypeId::$type;
            const VARIES: bool = true;

            fn of(datum: &Datum) -> &$owned {
                match datum {
                    Datum::$variant(value) => value,
                    _ => panic!("{datum:?} is not of type {}", Self::TYPE),
                }
            }

            fn lane(values: &Values) -> &[$owned] {
                match values {
                    Values::$variant(values) => values,
                    _ => panic!("the column is not of type {}", Self::TYPE),
                }
            }

            #[inline]
            fn at(lane: Self::Lane<'_>, row: usize) -> Self::Ref<'_> {
                &lane[row]
            }

            fn datum(value: $owned) -> Datum {
                Datum::$variant(value)
            }

            fn made(rows: usize) -> Vec<$owned> {
                Vec::with_capacity(rows)
            }

            fn put(made: &mut Vec<$owned>, value: $owned) {
                made.push(value);
            }

            fn pad(made: &mut Vec<$owned>, rows: usize) {
                made.resize(rows, <$owned>::default());
            }

            fn values(made: Vec<$owned>) -> Values {
                Values::$variant(made)
            }

            fn bytes(value: &$owned) -> usize {
                $bytes(value)
            }
        }
    )+ };
}

lent!(
    Decimal(Numeric, Numeric, NUMERIC, Numeric::size_bytes),
    Bytes(Bytes, Arc<[u8]>, BYTEA, |bytes: &Arc<[u8]>| bytes.len()),
    Vector(Vector, Arc<[f32]>, VECTOR, |vector: &Arc<[f32]>| vector.len() * 4)
);

/// Defines kinds whose values are text.
macro_rules! texts {
    ($($kind:ident($variant:ident, $type:ident)),+) => { $(
        pub(crate) struct $kind;

        impl Kind for $kind {
            type Ref<'a> = &'a str;
            type Lane<'a> = &'a TextVector;
            type Owned = String;
            type Results = TextVector;

            const TYPE: TypeId = TypeId::$type;
            const VARIES: bool = true;

            fn of(datum: &Datum) -> &str {
                match datum {
                    Datum::$variant(text) => text,
                    _ => panic!("{datum:?} is not of type {}", Self::TYPE),
                }
            }

            fn lane(values: &Values) -> &TextVector {
                match values {
                    Values::$variant(values) => values,
                    _ => panic!("the column is not of type {}", Self::TYPE),
                }
            }

            #[inline]
            fn at(lane: Self::Lane<'_>, row: usize) -> Self::Ref<'_> {
                lane.get(row)
            }

            fn datum(value: String) -> Datum {
                Datum::$variant(Arc::from(value))
            }

            fn made(rows: usize) -> TextVector {
                TextVector::with_capacity(rows)
            }

            fn put(made: &mut TextVector, value: String) {
                made.push(&value);
            }

            fn pad(made: &mut TextVector, rows: usize) {
                while made.len() < rows {
                    made.push("");
                }
            }

            fn values(made: TextVector) -> Values {
                Values::$variant(made)
            }

            fn bytes(value: &String) -> usize {
                value.len()
            }
        }
    )+ };
}

texts!(Text(Text, TEXT), Padded(Padded, BPCHAR));

/// Runs `f` over one argument.
pub(crate) fn map1<A: Kind, R: Kind>(
    arguments: &[Argument<'_>],
    selection: Selection<'_>,
    meter: &Meter,
    f: impl for<'a> Fn(A::Ref<'a>) -> Result<R::Owned>,
) -> Result<Column> {
    let [argument] = arguments else { panic!("one argument, not {}", arguments.len()) };
    match argument {
        Argument::Column(column) => {
            let lane = A::lane(column.values());
            run::<R>(selection, column.nulls().clone(), meter, |row| f(A::at(lane, row)))
        }
        Argument::Constant(Datum::Null) => Ok(all_null::<R>(selection)),
        Argument::Constant(datum) => {
            let value = A::of(datum);
            run::<R>(selection, Nulls::none(selection.of()), meter, |_| f(value))
        }
    }
}

/// Runs `f` over two arguments.
pub(crate) fn map2<A: Kind, B: Kind, R: Kind>(
    arguments: &[Argument<'_>],
    selection: Selection<'_>,
    meter: &Meter,
    f: impl for<'a, 'b> Fn(A::Ref<'a>, B::Ref<'b>) -> Result<R::Owned>,
) -> Result<Column> {
    use Argument::{Column as Col, Constant};
    let [left, right] = arguments else { panic!("two arguments, not {}", arguments.len()) };
    match (left, right) {
        (Constant(Datum::Null), _) | (_, Constant(Datum::Null)) => Ok(all_null::<R>(selection)),
        (Col(left), Col(right)) => {
            let (a, b) = (A::lane(left.values()), B::lane(right.values()));
            let nulls = left.nulls().union(right.nulls());
            run::<R>(selection, nulls, meter, |row| f(A::at(a, row), B::at(b, row)))
        }
        (Col(left), Constant(right)) => {
            let (a, b) = (A::lane(left.values()), B::of(right));
            run::<R>(selection, left.nulls().clone(), meter, |row| f(A::at(a, row), b))
        }
        (Constant(left), Col(right)) => {
            let (a, b) = (A::of(left), B::lane(right.values()));
            run::<R>(selection, right.nulls().clone(), meter, |row| f(a, B::at(b, row)))
        }
        (Constant(left), Constant(right)) => {
            let (a, b) = (A::of(left), B::of(right));
            run::<R>(selection, Nulls::none(selection.of()), meter, |_| f(a, b))
        }
    }
}

fn run<R: Kind>(
    selection: Selection<'_>,
    nulls: Nulls,
    meter: &Meter,
    f: impl Fn(usize) -> Result<R::Owned>,
) -> Result<Column> {
    assert_eq!(nulls.len(), selection.of(), "the column is as long as the batch");
    let mut results = R::made(selection.of());

    // Charge variable-size results to the meter in chunks.
    let mut uncharged_bytes = 0;
    let mut measured = |value: R::Owned| -> Result<R::Owned> {
        if R::VARIES {
            uncharged_bytes += R::bytes(&value);
            if uncharged_bytes >= GROWN_BYTES {
                meter.spend(uncharged_bytes)?;
                meter.grow(std::mem::take(&mut uncharged_bytes))?;
            }
        }
        Ok(value)
    };

    // A full batch without NULLs needs no padding for skipped rows.
    match selection {
        Selection::All(rows) if !nulls.any() => {
            for row in 0..rows {
                R::put(&mut results, measured(f(row)?)?);
            }
        }
        _ => {
            for row in selection.iter().filter(|&row| !nulls.get(row)) {
                R::pad(&mut results, row);
                R::put(&mut results, measured(f(row)?)?);
            }
            R::pad(&mut results, selection.of());
        }
    }

    meter.grow(uncharged_bytes)?;
    Ok(Column::from_parts(R::TYPE, R::values(results), nulls))
}

fn all_null<R: Kind>(selection: Selection<'_>) -> Column {
    let rows = selection.of();
    let mut results = R::made(rows);
    R::pad(&mut results, rows);
    Column::from_parts(R::TYPE, R::values(results), Nulls::all(rows))
}

/// Defines kernels of one argument: `NAME(Kind) -> Kind = |a| expression;`, or `|a, meter|` if the
/// work can exceed one pass over the argument.
macro_rules! unary {
    ($($name:ident($a:ident) -> $r:ident = |$x:ident $(, $meter:ident)?| $body:expr;)+) => { $(
        pub(crate) const $name: $crate::Kernel = {
            use $crate::builtins::lanes::Operand;
            #[allow(clippy::unnecessary_wraps, reason = "most of its siblings can fail")]
            #[inline]
            fn apply(
                $x: <$a as Kind>::Ref<'_>,
                _spent: &phantom_memory::Meter,
            ) -> phantom_base::Result<<$r as Kind>::Owned> {
                $(let $meter = _spent;)?
                $body
            }
            $crate::Kernel::vector(
                |arguments, cx| Ok($r::datum(apply($a::of(&arguments[0]), &cx.meter)?)),
                |arguments, selection, cx| {
                    use $crate::builtins::lanes::map1;
                    map1::<$a, $r>(arguments, selection, &cx.meter, |a| apply(a, &cx.meter))
                },
            )
            .with_types(&[$a::DECLARED, $r::DECLARED])
        };
    )+ };
}

/// Defines kernels of two arguments: `NAME(Kind, Kind) -> Kind = |a, b| expression;`, or
/// `|a, b, meter|`.
macro_rules! binary {
    ($($name:ident($a:ident, $b:ident) -> $r:ident =
       |$x:ident, $y:ident $(, $meter:ident)?| $body:expr;)+) => { $(
        pub(crate) const $name: $crate::Kernel = {
            use $crate::builtins::lanes::Operand;
            #[allow(clippy::unnecessary_wraps, reason = "most of its siblings can fail")]
            #[inline]
            fn apply(
                $x: <$a as Kind>::Ref<'_>,
                $y: <$b as Kind>::Ref<'_>,
                _spent: &phantom_memory::Meter,
            ) -> phantom_base::Result<<$r as Kind>::Owned> {
                $(let $meter = _spent;)?
                $body
            }
            $crate::Kernel::vector(
                |arguments, cx| {
                    let (a, b) = ($a::of(&arguments[0]), $b::of(&arguments[1]));
                    Ok($r::datum(apply(a, b, &cx.meter)?))
                },
                |arguments, selection, cx| {
                    use $crate::builtins::lanes::map2;
                    let meter = &cx.meter;
                    map2::<$a, $b, $r>(arguments, selection, meter, |a, b| apply(a, b, meter))
                },
            )
            .with_types(&[$a::DECLARED, $b::DECLARED, $r::DECLARED])
        };
    )+ };
}

/// An argument or the result of a `by_row!` kernel: a `Kind`, or `Option<Kind>` if it may be NULL.
pub(crate) trait Operand {
    /// An argument's value.
    type In<'a>;
    /// A result's value.
    type Out;

    const DECLARED: OperandType;

    fn read(datum: &Datum) -> Self::In<'_>;
    fn write(value: Self::Out) -> Datum;
}

impl<K: Kind> Operand for K {
    type In<'a> = K::Ref<'a>;
    type Out = K::Owned;

    const DECLARED: OperandType = OperandType { ty: K::TYPE, is_nullable: false };

    fn read(datum: &Datum) -> Self::In<'_> {
        K::of(datum)
    }

    fn write(value: Self::Out) -> Datum {
        K::datum(value)
    }
}

impl<K: Operand> Operand for Option<K> {
    type In<'a> = Option<K::In<'a>>;
    type Out = Option<K::Out>;

    const DECLARED: OperandType = OperandType { ty: K::DECLARED.ty, is_nullable: true };

    fn read(datum: &Datum) -> Self::In<'_> {
        (!datum.is_null()).then(|| K::read(datum))
    }

    fn write(value: Self::Out) -> Datum {
        value.map_or(Datum::Null, K::write)
    }
}

/// Defines kernels that are evaluated row by row: `NAME(Operand, ..) -> Operand = |a, ..| expression;`,
/// or `|a, ..; cx|` to get the `EvalContext`. This is the usual form, because every ten batch
/// kernels add a second of compile time.
macro_rules! by_row {
    ($($name:ident($($a:ty),*) -> $r:ty = |$($x:ident),* $(; $cx:ident)?| $body:expr;)+) => { $(
        pub(crate) const $name: $crate::Kernel = {
            use $crate::builtins::lanes::Operand;
            $crate::Kernel::scalar(|arguments, _cx| {
                let [$($x),*] = arguments else {
                    panic!("{} got {} arguments", stringify!($name), arguments.len())
                };
                $(let $x = <$a as Operand>::read($x);)*
                $(let $cx = _cx;)?
                let apply = || -> phantom_base::Result<<$r as Operand>::Out> { $body };
                Ok(<$r as Operand>::write(apply()?))
            })
            .with_types(&[$(<$a as Operand>::DECLARED,)* <$r as Operand>::DECLARED])
        };
    )+ };
}

pub(crate) use binary;
pub(crate) use by_row;
pub(crate) use unary;
