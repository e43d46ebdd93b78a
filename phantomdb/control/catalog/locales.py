"""The definition of a collation, and the collator that stands for a locale of libc or ICU.

`rust_core/sql/catalog/src/objects/collation.rs` reads the stored form.
"""

import re
from dataclasses import astuple, dataclass
from typing import NamedTuple

from phantomdb.base.errors import AbsentFeature, UsageError

LIBC, ICU = "c", "i"
#: The OID of the collation `default`.
DEFAULT_OID = 100
#: The locales that sort by code point.
BYTE_ORDERS = ("C", "POSIX", "C.UTF-8", "C.utf8", "C.UTF8", "C.utf-8")
#: The version of the sort keys of new collations (`rust_core/sql/values/text/src/collator.rs`).
_VERSION = 1
#: The options with which ICU comes closest to glibc: punctuation and symbols only break ties.
_LIKE_GLIBC = "u-ka-shifted-ks-level4-kv-symbol"

_LIBC_LOCALE = re.compile(r"([a-z]{2,3})_([A-Z]{2})(?i:\.utf-?8)?")
_LANGUAGE = re.compile(r"[a-z]{2,3}(-[a-z]{4})?(-[a-z]{2}|-[0-9]{3})?")
#: The supported keywords of a language tag, with their older names and their values.
_KEYWORDS = {
    "co": ("collation", "standard|phonebk|trad|pinyin|stroke|zhuyin|unihan|emoji|eor"),
    "ka": ("colalternate", "noignore|shifted"),
    "kb": ("colbackwards", "false"),
    "kc": ("colcaselevel", "true|false"),
    "kf": ("colcasefirst", "upper|lower|false"),
    "kk": ("colnormalization", "true|false"),
    "kn": ("colnumeric", "true|false"),
    "ks": ("colstrength", "level[1-4]|identic"),
    "kv": ("maxvariable", "space|punct|symbol|currency"),
}
_OLDER_VALUES = {
    "": "true",
    "yes": "true",
    "no": "false",
    "phonebook": "phonebk",
    "traditional": "trad",
    "non-ignorable": "noignore",
    "primary": "level1",
    "secondary": "level2",
    "tertiary": "level3",
    "quaternary": "level4",
    "identical": "identic",
}


class InvalidLocale(UsageError):
    """libc would have no such locale."""


@dataclass(frozen=True, slots=True)
class Collation:
    """A collation. The locales are as the user gave them, and only `rules` decides the order."""

    oid: int = DEFAULT_OID
    schema: str = "pg_catalog"
    name: str = "default"
    provider: str = LIBC
    collate: str = ""
    ctype: str = ""
    icu_locale: str = ""
    #: Empty for the order of bytes.
    rules: str = ""

    @classmethod
    def read(cls, stored: str) -> Collation:
        """Decode the stored form. That of the oldest built-in collations is only their name."""
        if "\0" not in stored:
            locale = "C" if stored == "ucs_basic" else stored
            oid = DEFAULT_OID if stored == "default" else 0
            return cls(oid, name=stored, collate=locale, ctype=locale)
        number, *others = stored.split("\0")[:8]
        return cls(int(number), *others)

    @classmethod
    def of_libc(cls, collate: str, ctype: str) -> Collation:
        """Return the collation of two locales such as `de_DE.UTF-8`. Raises `InvalidLocale`."""
        for locale in (collate, ctype):
            if locale not in BYTE_ORDERS and not _LIBC_LOCALE.fullmatch(locale):
                hint = "Name a language and a country, as in en_US.UTF-8."
                raise InvalidLocale(f'could not create locale "{locale}"', hint=hint)
        parts = _LIBC_LOCALE.fullmatch(collate)
        rules = f"{_VERSION}/true/{parts[1]}-{parts[2]}-{_LIKE_GLIBC}" if parts else ""
        return cls(collate=collate, ctype=ctype, rules=rules)

    @classmethod
    def of_icu(cls, locale: str, *, is_deterministic: bool = True) -> Collation:
        """Return the collation of a language tag. Raises `NotSupported`."""
        rules = f"{_VERSION}/{str(is_deterministic).lower()}/{_language_tag(locale)}"
        return cls(provider=ICU, icu_locale=locale, rules=rules)

    def stored(self) -> str:
        """Return the stored form."""
        return "\0".join(map(str, astuple(self)))


class UserCollation(NamedTuple):
    """The result of CREATE COLLATION."""

    collation: Collation
    owner: int
    comment: str = ""


def _language_tag(locale: str) -> str:
    """Check a locale such as `de-u-kn` or `de@colNumeric=yes`, and return it in the first form."""
    tag, _, old_style_keywords = locale.lower().replace("_", "-").partition("@")
    language, _, extension = tag.partition(".")[0].removesuffix("-x-icu").partition("-u-")
    language = "und" if language in {"", "root"} else language
    if not _LANGUAGE.fullmatch(language):
        raise AbsentFeature(f'the ICU locale "{locale}" is not supported')

    given = [keyword.partition("-") for keyword in re.split(r"-(?=\w\w\b)", extension) if keyword]
    given += [keyword.partition("=") for keyword in old_style_keywords.split(";") if keyword]
    keys = {name: key for key, (long, _) in _KEYWORDS.items() for name in (key, long)}
    options: dict[str, str] = {}
    for name, _, written in given:
        value = _OLDER_VALUES.get(written, written)
        if name not in keys or not re.fullmatch(_KEYWORDS[keys[name]][1], value):
            raise AbsentFeature(f"the option {name}={value} of an ICU locale is not supported")
        options.setdefault(keys[name], value)
    keywords = "-".join(f"{key}-{value}" for key, value in sorted(options.items()))
    return f"{language}-u-{keywords}" if keywords else language
