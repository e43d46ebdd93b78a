//! Collations: the built-in ones, those of CREATE COLLATION, and the default of each database.
//!
//! A column or an index key stores the whole definition of its collation, with the version of the sort keys. So a
//! descriptor alone determines its entries.

use std::sync::LazyLock;

use minicbor::{Decode, Encode};
use phantom_base::Map;
use phantom_base::cbor::{self, Malformed};
use phantom_base::sync::Mutex;
use phantom_text::collator::{Collator, VERSION as COLLATOR_VERSION};
use phantom_types::{Ctype, FIRST_USER_OID, quoted};

/// A collation. All but `Locale` sort by bytes, and differ only in case mapping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Collation {
    /// The default collation of the database.
    #[default]
    Default,
    /// `C`
    C,
    /// `POSIX`
    Posix,
    /// `C.utf8`
    CUtf8,
    /// `ucs_basic`
    UcsBasic,
    /// Any other, or the default of a database that has a locale.
    Locale(&'static Locale),
}

/// The definition of a collation. `phantomdb/control/catalog/locales.py` writes its stored form.
#[derive(Debug, PartialEq, Eq)]
pub struct Locale {
    stored: &'static str,
    oid: u32,
    /// Its schema.
    pub schema: &'static str,
    name: &'static str,
    /// `collprovider`: `c` for libc, `i` for ICU.
    pub provider: &'static str,
    /// `LC_COLLATE`, as given.
    pub collate: &'static str,
    /// `LC_CTYPE`, as given.
    pub ctype: &'static str,
    /// ICU's locale, as given.
    pub icu_locale: &'static str,
    collator: Option<&'static Collator>,
}

/// The result of CREATE COLLATION.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UserCollation {
    /// Its definition.
    #[n(0)]
    pub collation: Collation,
    /// The OID of its owner.
    #[n(1)]
    pub owner: u32,
    /// The text of COMMENT ON, or empty.
    #[n(2)]
    pub comment: String,
}

/// The locales with built-in collations. Their OIDs follow from their positions, so add new ones at the end.
const LOCALES: &str = "en_US af_ZA ar_EG ar_SA az_AZ be_BY bg_BG bn_BD bs_BA ca_ES cs_CZ cy_GB da_DK de_DE de_AT de_CH \
    el_GR en_AU en_CA en_GB en_IE en_IN en_NZ en_SG en_ZA es_ES es_AR es_CL es_CO es_MX es_US et_EE eu_ES fa_IR fi_FI \
    fr_FR fr_BE fr_CA fr_CH ga_IE gl_ES he_IL hi_IN hr_HR hu_HU hy_AM id_ID is_IS it_IT it_CH ja_JP ka_GE kk_KZ ko_KR \
    lt_LT lv_LV mk_MK mn_MN ms_MY mt_MT nb_NO nl_NL nl_BE nn_NO pl_PL pt_PT pt_BR ro_RO ru_RU sk_SK sl_SI sq_AL sr_RS \
    sv_SE sv_FI sw_KE ta_IN th_TH tr_TR uk_UA ur_PK uz_UZ vi_VN zh_CN zh_HK zh_TW";
const FIRST_LOCALE_OID: u32 = 12_400;
/// The options with which ICU comes closest to glibc: punctuation and symbols only break ties.
const LIKE_GLIBC: &str = "u-ka-shifted-ks-level4-kv-symbol";

impl Collation {
    const OF_BYTES: [Self; 5] = [Self::Default, Self::C, Self::Posix, Self::CUtf8, Self::UcsBasic];

    /// The collations of `pg_catalog`.
    pub fn built_in() -> &'static [Self] {
        static ALL: LazyLock<Vec<Collation>> = LazyLock::new(|| {
            let icu = |name: &str, tag: &str| {
                format!("{name}\0i\0\0\0{tag}\0{COLLATOR_VERSION}/true/{tag}")
            };
            let mut all = vec![
                icu("und-x-icu", "und"),
                icu("unicode", "und"),
                "pg_c_utf8\0c\0C.UTF-8\0C.UTF-8\0\0".to_owned(),
            ];
            for locale in LOCALES.split_whitespace() {
                let tag = locale.replace('_', "-");
                for tag in [&tag[..2], &tag] {
                    let new = icu(&format!("{tag}-x-icu"), tag);
                    all.extend((!all.contains(&new)).then_some(new));
                }
                let full = format!("{locale}.utf8");
                let rules = format!("{COLLATOR_VERSION}/true/{tag}-{LIKE_GLIBC}");
                all.extend(
                    [locale, &full].map(|name| format!("{name}\0c\0{full}\0{full}\0\0{rules}")),
                );
            }
            let read = |(oid, rest)| {
                Collation::from_stored(&format!("{oid}\0pg_catalog\0{rest}")).expect("it is valid")
            };
            Collation::OF_BYTES.into_iter().chain((FIRST_LOCALE_OID..).zip(all).map(read)).collect()
        });
        &ALL
    }

    /// Reads the stored form. Each definition is kept once, and never freed.
    pub fn from_stored(stored: &str) -> Option<Self> {
        static ALL: LazyLock<Mutex<Map<&str, &Locale>>> = LazyLock::new(Mutex::default);

        if !stored.contains('\0') {
            return Self::OF_BYTES.into_iter().find(|known| known.name() == stored);
        }
        let mut all = ALL.lock();
        if !all.contains_key(stored) {
            let new = Locale::read(stored.to_owned().leak())?;
            all.insert(new.stored, Box::leak(Box::new(new)));
        }
        Some(Self::Locale(all[stored]))
    }

    /// The stored form.
    pub fn stored(self) -> &'static str {
        self.locale().map_or(self.name(), |locale| locale.stored)
    }

    /// The collation's definition; `None` for the built-in collations that sort by bytes.
    pub fn locale(self) -> Option<&'static Locale> {
        if let Self::Locale(locale) = self { Some(locale) } else { None }
    }

    /// Its `collname`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::C => "C",
            Self::Posix => "POSIX",
            Self::CUtf8 => "C.utf8",
            Self::UcsBasic => "ucs_basic",
            Self::Locale(locale) => locale.name,
        }
    }

    /// Its schema.
    pub fn schema(self) -> &'static str {
        self.locale().map_or("pg_catalog", |locale| locale.schema)
    }

    /// The clause that names it on any search path.
    pub fn clause(self) -> String {
        let schema =
            if self.oid() < FIRST_USER_OID { String::new() } else { quoted(self.schema()) + "." };
        format!("COLLATE {schema}{}", quoted(self.name()))
    }

    /// Its OID.
    pub fn oid(self) -> u32 {
        match self {
            Self::Default => 100,
            Self::C => 950,
            Self::Posix => 951,
            Self::UcsBasic => 12_340,
            Self::CUtf8 => 12_341,
            Self::Locale(locale) => locale.oid,
        }
    }

    /// Whether it is the default of its database.
    pub fn is_default(self) -> bool {
        self.oid() == Self::Default.oid()
    }

    /// Its collator; `None` if it sorts by bytes.
    #[inline]
    pub fn collator(self) -> Option<&'static Collator> {
        self.locale()?.collator
    }

    /// Whether only texts with equal bytes are equal.
    pub fn is_deterministic(self) -> bool {
        self.collator().is_none_or(Collator::is_deterministic)
    }

    /// Its character classes.
    pub fn ctype(self) -> Ctype {
        match self {
            Self::Locale(Locale { provider: "i", .. }) => Ctype::Icu,
            _ if self.is_ascii() => Ctype::Ascii,
            _ => Ctype::Libc,
        }
    }

    /// Whether case mapping is limited to ASCII.
    pub fn is_ascii(self) -> bool {
        matches!(
            self,
            Self::C
                | Self::Posix
                | Self::UcsBasic
                | Self::Locale(Locale { provider: "c", ctype: "C" | "POSIX", .. })
        )
    }
}

impl Locale {
    fn read(stored: &'static str) -> Option<Self> {
        let fields: Vec<&str> = stored.split('\0').collect();
        let [oid, schema, name, provider, collate, ctype, icu_locale, rules, ..] = fields[..]
        else {
            return None;
        };
        let collator = if rules.is_empty() { None } else { Some(Collator::of(rules).ok()?) };
        Some(Self {
            stored,
            oid: oid.parse().ok()?,
            schema,
            name,
            provider,
            collate,
            ctype,
            icu_locale,
            collator,
        })
    }
}

cbor::converted!(Collation as &str, |collation| collation.stored(), |stored| {
    Collation::from_stored(stored)
        .ok_or_else(|| Malformed::message(format!("unknown collation {stored}")))
});
