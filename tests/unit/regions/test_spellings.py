"""Equal values share a normal form, and no others do."""

import pytest

from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.regions.datatypes import DataType
from phantomdb.regions.spellings import normalize


def built_in(name):
    return DataType(name, 0, -1)


ROW = DataType("pair", FIRST_USER_OID, -1, (built_in("text"), built_in("numeric[]")))


@pytest.mark.parametrize(
    ("of", "text", "equal", "other"),
    [
        (built_in("numeric"), "100", "100.00", "1"),
        (built_in("real[]"), "{0,1.5e+10}", "{-0,1.5e+10}", "{0,1.5e+100}"),
        (built_in("numeric[]"), "[0:0]={1}", "[0:0]={1.0}", "{1}"),
        (built_in("jsonb"), r'["\"1.0", 2]', r'["\"1.0", 2.0]', r'["\"1", 2]'),
        (built_in("bpchar[]"), '{"NULL",a}', '{"NULL ","a "}', "{NULL,a}"),
        (built_in("interval"), "1 year -00:00:00.5", "359 days 23:59:59.5", "1 year 00:00:00.5"),
        (built_in("interval"), "-1 mons +1 day", "-696:00:00", "29 days"),
        (ROW, "(,{1})", "(,{1.0})", '("",{1})'),
        (ROW, '("a"",1.0","{1,2}")', '("a"",1.0","{1,2.0}")', '("a"",1","{1,2}")'),
    ],
)
def test_only_equal_values_share_a_normal_form(of, text, equal, other):
    assert normalize(of, text) == normalize(of, equal) != normalize(of, other)


def test_an_unknown_type_cannot_identify_a_row():
    assert ROW.is_comparable
    assert not DataType("held", FIRST_USER_OID, -1, (built_in("circle[]"),)).is_comparable
