//! The functions of `money`.

use phantom_base::Result;
use phantom_types::packed::bytes_of;
use phantom_types::packed::money::Money;
use phantom_types::{Datum, Numeric};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Decimal, Kind};
use crate::builtins::{division_by_zero, out_of_range};

/// An integer, or the cents of an amount.
fn whole(value: &Datum) -> i128 {
    value.as_i64().unwrap_or_else(|| Money::of(bytes_of(value)).cents).into()
}

fn float(value: &Datum) -> f64 {
    match *value {
        Datum::Float4(value) => value.into(),
        Datum::Float8(value) => value,
        _ => whole(value) as f64,
    }
}

fn money(cents: i128) -> Result<Datum> {
    Money::new(cents).map(Money::pack)
}

fn rounded(cents: f64) -> Result<Datum> {
    if cents.is_nan() { Err(out_of_range("money")) } else { money(cents.round_ties_even() as i128) }
}

fn ratio(pair: &[Datum]) -> Result<f64> {
    let divisor = float(&pair[1]);
    if divisor == 0.0 { Err(division_by_zero()) } else { Ok(float(&pair[0]) / divisor) }
}

/// A number below 1,000 in English.
fn spelled(number: usize) -> String {
    #[rustfmt::skip] // As a table.
    const SMALL: [&str; 20] = [
        "zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven",
        "twelve", "thirteen", "fourteen", "fifteen", "sixteen", "seventeen", "eighteen", "nineteen",
    ];
    const TENS: [&str; 8] =
        ["twenty", "thirty", "forty", "fifty", "sixty", "seventy", "eighty", "ninety"];
    match (number / 100, number % 100) {
        (0, ..20) => SMALL[number].to_owned(),
        (0, _) if number.is_multiple_of(10) => TENS[number / 10 - 2].to_owned(),
        (0, _) => format!("{} {}", TENS[number / 10 - 2], SMALL[number % 10]),
        (hundreds, 0) => format!("{} hundred", SMALL[hundreds]),
        (hundreds, rest @ ..20) => format!("{} hundred and {}", SMALL[hundreds], SMALL[rest]),
        (hundreds, rest) => format!("{} hundred {}", SMALL[hundreds], spelled(rest)),
    }
}

fn in_words(amount: i128) -> String {
    const SCALES: [&str; 6] =
        ["", " thousand ", " million ", " billion ", " trillion ", " quadrillion "];
    let dollars = amount.unsigned_abs() as usize / 100;
    let cents = amount.unsigned_abs() as usize % 100;

    let mut text = String::from(if amount < 0 { "minus " } else { "" });
    for (power, scale) in SCALES.into_iter().enumerate().rev() {
        let group = dollars / 1000_usize.pow(power as u32) % 1000;
        if group > 0 || dollars == 0 && power == 0 {
            text.extend([&spelled(group), scale]);
        }
    }
    text[..1].make_ascii_uppercase();

    let plural = |count| if count == 1 { "" } else { "s" };
    format!("{text} dollar{} and {} cent{}", plural(dollars), spelled(cents), plural(cents))
}

kernels! {
    PLUS = |arguments, _| money(whole(&arguments[0]) + whole(&arguments[1]));
    MINUS = |arguments, _| money(whole(&arguments[0]) - whole(&arguments[1]));
    TIMES_INTEGER = |arguments, _| money(whole(&arguments[0]) * whole(&arguments[1]));
    TIMES_FLOAT = |arguments, _| rounded(float(&arguments[0]) * float(&arguments[1]));
    BY_INTEGER = |arguments, _| money(whole(&arguments[0]).checked_div(whole(&arguments[1])).ok_or_else(division_by_zero)?);
    BY_FLOAT = |arguments, _| rounded(ratio(arguments)?);
    BY_MONEY = |arguments, _| ratio(arguments).map(Datum::Float8);
    WORDS = |arguments, _| Ok(Datum::text(&in_words(whole(&arguments[0]))));
    OF_INTEGER = |arguments, cx| {
        cx.format.locales.check_money()?;
        money(whole(&arguments[0]) * 100).map_err(|_| out_of_range("bigint"))
    };
    OF_NUMERIC = |arguments, cx| {
        cx.format.locales.check_money()?;
        money(Decimal::of(&arguments[0]).multiply(&Numeric::from_i128(100, 0))?.to_i64("bigint")?.into())
    };
    TO_NUMERIC = |arguments, cx| {
        cx.format.locales.check_money()?;
        Ok(Datum::Numeric(Numeric::from_i128(whole(&arguments[0]), 2)))
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("cash_eq(money, money)", super::EQ),
    function("cash_ne(money, money)", super::NE),
    function("cash_lt(money, money)", super::LT),
    function("cash_le(money, money)", super::LE),
    function("cash_gt(money, money)", super::GT),
    function("cash_ge(money, money)", super::GE),
    function("cash_cmp(money, money)", super::CMP),
    function("cashlarger(money, money)", super::LARGER),
    function("cashsmaller(money, money)", super::SMALLER),
    function("cash_pl(money, money)", PLUS),
    function("cash_mi(money, money)", MINUS),
    function("cash_mul_int2(money, int2)", TIMES_INTEGER),
    function("cash_mul_int4(money, int4)", TIMES_INTEGER),
    function("cash_mul_int8(money, int8)", TIMES_INTEGER),
    function("int2_mul_cash(int2, money)", TIMES_INTEGER),
    function("int4_mul_cash(int4, money)", TIMES_INTEGER),
    function("int8_mul_cash(int8, money)", TIMES_INTEGER),
    function("cash_mul_flt4(money, float4)", TIMES_FLOAT),
    function("cash_mul_flt8(money, float8)", TIMES_FLOAT),
    function("flt4_mul_cash(float4, money)", TIMES_FLOAT),
    function("flt8_mul_cash(float8, money)", TIMES_FLOAT),
    function("cash_div_int2(money, int2)", BY_INTEGER),
    function("cash_div_int4(money, int4)", BY_INTEGER),
    function("cash_div_int8(money, int8)", BY_INTEGER),
    function("cash_div_flt4(money, float4)", BY_FLOAT),
    function("cash_div_flt8(money, float8)", BY_FLOAT),
    function("cash_div_cash(money, money)", BY_MONEY),
    function("cash_words(money)", WORDS),
    function("money(int4)", OF_INTEGER),
    function("money(int8)", OF_INTEGER),
    function("money(numeric)", OF_NUMERIC),
    function("numeric(money)", TO_NUMERIC),
];
