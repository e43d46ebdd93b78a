//! The times and the settings of a statement, as they travel to another node.

use std::borrow::Cow;

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::cbor::field::{self, NotByte};
use phantom_base::cbor::{Field, Malformed, Read, Written, array_length, wrong_length};
use phantom_base::sync::Arc;
use phantom_catalog::{Database, Table};
use phantom_functions::catalog::built_in_view;
use phantom_types::vector::SearchSettings;
use phantom_types::{
    BytesOutput, DateOrder, DateOutput, EvalContext, IntervalOutput, Locales, SessionFormat,
    TextSettings, TimeZone,
};

/// The context that another node needs for a query over these tables. The format has no place for `ivfflat.probes`, so
/// probing all lists of one index turns off the query's vector indexes.
pub fn for_peer<'e>(eval: &'e EvalContext, tables: &[Arc<Table>]) -> Cow<'e, EvalContext> {
    let probes = eval.format.hnsw.probes;
    let mut sent = Cow::Borrowed(eval);
    if probes != SearchSettings::default().probes {
        let indexes = tables.iter().flat_map(|table| &table.indexes);
        let mut graphs = indexes.filter_map(|index| index.method.hnsw());
        let settings = &mut Arc::make_mut(&mut sent.to_mut().format).hnsw;
        settings.uses_index &= !graphs.any(|graph| graph.is_probed_whole(probes));
    }
    sent
}

/// A statement's context in a message.
pub struct PeerContext<'a> {
    /// The context itself.
    pub eval: Cow<'a, EvalContext>,
    /// Whether the settings of vector searches matter.
    pub has_hnsw: bool,
}

impl NotByte for PeerContext<'_> {}

impl<C> Field<C> for PeerContext<'_> {
    fn write<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        out.encode(SentContext::of(&self.eval, self.has_hnsw))?.ok()
    }

    fn read(input: &mut Decoder<'_>, _: &mut C) -> Read<Self> {
        let eval = match array_length(&mut input.clone())? {
            6 | 8..=13 => input.decode::<SentContext<'_>>()?.into_eval()?,
            fields => return Err(wrong_length("settings", fields)),
        };
        Ok(Self { eval: Cow::Owned(eval), has_hnsw: true })
    }
}

/// The array ends with the last setting that differs from its default.
#[derive(Encode, Decode)]
struct SentContext<'a> {
    #[n(0)]
    transaction_time: i64,
    #[n(1)]
    statement_time: i64,
    #[n(2)]
    date_output: DateOutput,
    #[n(3)]
    date_order: DateOrder,
    #[n(4)]
    time_zone: &'a str,
    #[n(5)]
    extra_float_digits: i32,
    #[cbor(n(6), decode_with = "decode_style")]
    bytea_output: Option<BytesOutput>,
    #[cbor(n(7), decode_with = "decode_style")]
    interval_output: Option<IntervalOutput>,
    #[cbor(n(8), with = "field")]
    path: Option<Arc<[String]>>,
    #[n(9)]
    role: Option<u32>,
    #[n(10)]
    database: Option<u32>,
    /// `ef_search`, `max_scan_tuples` and `uses_index`.
    #[n(11)]
    hnsw: Option<(u32, u32, bool)>,
    #[n(12)]
    text: Option<SentTextSettings>,
}

/// A derived decoder would read an unknown style as an absent one.
fn decode_style<'b, C, T: Decode<'b, ()>>(input: &mut Decoder<'b>, _: &mut C) -> Read<Option<T>> {
    input.decode().map(Some).map_err(Malformed::message)
}

#[derive(Encode, Decode)]
struct SentTextSettings {
    #[n(0)]
    thresholds: [f64; 3],
    #[n(1)]
    config: u32,
    /// `quote_all_identifiers`, if it is on.
    #[n(2)]
    quotes_all: Option<bool>,
    /// The fields of `Locales`, unless they are those of C.
    #[n(3)]
    locales: Option<(bool, bool, Option<char>)>,
}

impl SentTextSettings {
    /// `None` if all have their defaults.
    fn of(format: &SessionFormat) -> Option<Self> {
        let Locales { has_c_separators, has_english_names, currency } = format.locales;
        let has_locales = format.locales != Locales::C;
        let is_needed = format.quotes_all || has_locales || format.text != TextSettings::default();
        is_needed.then_some(Self {
            thresholds: format.text.thresholds,
            config: format.text.config,
            quotes_all: format.quotes_all.then_some(true),
            locales: has_locales.then_some((has_c_separators, has_english_names, currency)),
        })
    }
}

impl<'a> SentContext<'a> {
    fn of(eval: &'a EvalContext, has_hnsw: bool) -> Self {
        // The search settings and the styles cannot be null, so any later field requires them.
        let format = &*eval.format;
        let SessionFormat { names, hnsw, .. } = format;
        let path = names.path();
        let text = SentTextSettings::of(format);
        let sends_hnsw = has_hnsw && *hnsw != SearchSettings::default() || text.is_some();
        let sends_styles = format.bytea_output != BytesOutput::Hex
            || format.interval_output != IntervalOutput::Postgres
            || path.is_some()
            || names.current_role().or(names.database()).is_some()
            || sends_hnsw;

        Self {
            transaction_time: eval.transaction_time,
            statement_time: eval.statement_time,
            date_output: format.date_output,
            date_order: format.date_order,
            time_zone: format.time_zone.name(),
            extra_float_digits: format.extra_float_digits,
            bytea_output: sends_styles.then_some(format.bytea_output),
            interval_output: sends_styles.then_some(format.interval_output),
            path: path.cloned(),
            role: names.current_role(),
            database: names.database(),
            hnsw: sends_hnsw.then_some((hnsw.ef_search, hnsw.max_scan_tuples, hnsw.uses_index)),
            text,
        }
    }

    fn into_eval(self) -> Read<EvalContext> {
        let time_zone = TimeZone::from_setting(self.time_zone)
            .ok_or_else(|| Malformed::message(format!("unknown time zone {}", self.time_zone)))?;
        let mut format = SessionFormat {
            date_output: self.date_output,
            date_order: self.date_order,
            time_zone,
            extra_float_digits: self.extra_float_digits,
            interval_output: self.interval_output.unwrap_or(IntervalOutput::Postgres),
            bytea_output: self.bytea_output.unwrap_or(BytesOutput::Hex),
            quotes_all: false,
            locales: Locales::C,
            hnsw: SearchSettings::default(),
            text: TextSettings::default(),
            names: built_in_view()
                .with_search_path(self.path)
                .with_role(self.role)
                .in_database(self.database),
        };
        if let Some((ef_search, max_scan_tuples, uses_index)) = self.hnsw {
            format.hnsw = SearchSettings { ef_search, max_scan_tuples, uses_index, ..format.hnsw };
        }
        if let Some(SentTextSettings { thresholds, config, quotes_all, locales }) = self.text {
            format.text = TextSettings { thresholds, config };
            format.quotes_all = quotes_all == Some(true);
            if let Some((has_c_separators, has_english_names, currency)) = locales {
                format.locales = Locales { has_c_separators, has_english_names, currency };
            }
        }

        Ok(EvalContext {
            transaction_time: self.transaction_time,
            statement_time: self.statement_time,
            format: Arc::new(format),
            // For any other database, the leader fills in the name from its catalog.
            database: Database::first_name(),
            server_version: phantom_settings::version_text(),
            meter: phantom_memory::Meter::default(),
            volatile_state: phantom_types::VolatileState::default(),
        })
    }
}
