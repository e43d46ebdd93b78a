"""Refuses a rename to or from `public` while a stored OID may name the schema.

The core derives the OID of `public` from its name, so such a rename changes a schema's OID. Any
object of the database may store the old one, and a change receives only the schema's contents. So a
step searches the system catalogs, and the rows of columns that contain an `oid`. It runs as the
user, to see the transaction's own rows. A column that the user cannot read in full is assumed to
store the OID.
"""

from string.templatelib import Template

from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.base.sql_templates import render_text

#: Extends the variable `types` by all types that contain one of them.
_ADD_CONTAINING_TYPES = t"""LOOP
        found_types := ARRAY(
            SELECT t.oid FROM pg_catalog.pg_type t
            WHERE t.oid <> ALL (types) AND (t.typbasetype = ANY (types) OR t.typelem = ANY (types))
            UNION
            SELECT c.reltype FROM pg_catalog.pg_class c
            JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
            WHERE c.relkind = 'c' AND c.reltype <> ALL (types) AND a.atttypid = ANY (types));
        EXIT WHEN pg_catalog.cardinality(found_types) = 0;
        types := types || found_types;
    END LOOP;"""


def check_unused(name: str, oid: int) -> str:
    """Return the step that fails if the former name or OID of a renamed schema may be stored."""
    # In hexadecimal, no name can end the quotes of the block.
    encoded = name.encode().hex()
    old_name = t"pg_catalog.convert_from(pg_catalog.decode({encoded:l}, 'hex'), 'UTF8')"
    return render_text(t"""DO $$ DECLARE
    types pg_catalog.oid[] := '{{4089,4090}}';
    old_name pg_catalog.text := pg_catalog.lower({old_name:q});
    found_types pg_catalog.oid[];
    is_type_hidden boolean;
    holder pg_catalog.text;
    stored record;
    may_hold boolean;
BEGIN
    {_ADD_CONTAINING_TYPES:q}

    SELECT pg_catalog.format('column %I.%I.%I', n.nspname, c.relname, a.attname) INTO holder
    FROM pg_catalog.pg_attribute a
    JOIN pg_catalog.pg_class c ON c.oid = a.attrelid
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE a.atttypid = ANY (types) AND NOT a.attisdropped
        AND c.oid >= {FIRST_USER_OID:l} AND c.relkind NOT IN ('v', 'c')
    LIMIT 1;

    -- Through a user's type, a view or a routine, a constant can have the type without naming it.
    is_type_hidden := pg_catalog.cardinality(types) > 2
        OR EXISTS (
            SELECT FROM pg_catalog.pg_attribute
            WHERE attrelid >= {FIRST_USER_OID:l} AND atttypid = ANY (types))
        OR EXISTS (
            SELECT FROM pg_catalog.pg_proc
            WHERE oid >= {FIRST_USER_OID:l}
                AND (prorettype = ANY (types) OR proargtypes::pg_catalog.oid[] && types));

    {_search_definitions(oid):q}

    {_search_rows(oid):q}

    IF holder IS NOT NULL THEN
        RAISE 'renaming a schema to or from public while its OID may be stored is not supported'
            USING ERRCODE = 'feature_not_supported',
            DETAIL = pg_catalog.format('Its OID would change, and %s may hold it.', holder),
            HINT = 'Create the new schema, and move the objects with SET SCHEMA.';
    END IF;
END $$""")


def _search_definitions(oid: int) -> Template:
    """Return the statement that sets `holder` to a definition that may have the OID.

    The step runs after the rename, when a constant with the old OID prints as a number.
    """
    return rt"""IF holder IS NULL THEN
        SELECT what INTO holder FROM (
            SELECT 'a default of ' || adrelid::pg_catalog.regclass::pg_catalog.text,
                pg_catalog.pg_get_expr(adbin, adrelid), false
            FROM pg_catalog.pg_attrdef
            UNION ALL
            SELECT 'constraint ' || conname, pg_catalog.pg_get_constraintdef(oid), false
            FROM pg_catalog.pg_constraint WHERE contype = 'c'
            UNION ALL
            SELECT 'index ' || indexrelid::pg_catalog.regclass::pg_catalog.text,
                pg_catalog.pg_get_indexdef(indexrelid), false
            FROM pg_catalog.pg_index WHERE indexprs IS NOT NULL OR indpred IS NOT NULL
            UNION ALL
            SELECT 'the partition key of ' || relname, pg_catalog.pg_get_partkeydef(oid), false
            FROM pg_catalog.pg_class WHERE relkind = 'p'
            UNION ALL
            SELECT 'trigger ' || tgname, pg_catalog.pg_get_triggerdef(oid), false
            FROM pg_catalog.pg_trigger WHERE NOT tgisinternal
            UNION ALL
            SELECT 'the default of type ' || typname, typdefault, false
            FROM pg_catalog.pg_type WHERE typtype = 'd'
            UNION ALL
            SELECT 'a default of routine ' || proname,
                pg_catalog.pg_get_function_arguments(oid), false
            FROM pg_catalog.pg_proc WHERE oid >= {FIRST_USER_OID:l}
            UNION ALL
            SELECT 'policy ' || polname, pg_catalog.concat_ws(' ',
                pg_catalog.pg_get_expr(polqual, polrelid),
                pg_catalog.pg_get_expr(polwithcheck, polrelid)), false
            FROM pg_catalog.pg_policy
            UNION ALL
            SELECT 'view ' || relname, pg_catalog.pg_get_viewdef(oid), false
            FROM pg_catalog.pg_class WHERE oid >= {FIRST_USER_OID:l} AND relkind IN ('v', 'm')
            UNION ALL
            SELECT 'routine ' || proname, pg_catalog.pg_get_function_sqlbody(oid), true
            FROM pg_catalog.pg_proc WHERE oid >= {FIRST_USER_OID:l}
        ) definitions (what, definition, keeps_names)
        WHERE CASE
            WHEN definition ~ 'namespace|oid\M' THEN definition ~ '\m{oid:l}\M'
                OR keeps_names AND definition ~ 'regnamespace'
                    AND pg_catalog.strpos(pg_catalog.lower(definition), old_name) > 0
            ELSE is_type_hidden AND definition ~ '''[^'' ]*\m{oid:l}\M' END
        LIMIT 1;
    END IF;"""


def _search_rows(oid: int) -> Template:
    """Return the statements that set `holder` to a column whose rows may have the OID.

    The other fields of a row count too.
    """
    return rt"""types := '{{26,1028,30,1013}}';
    {_ADD_CONTAINING_TYPES:q}
    FOR stored IN
        SELECT n.nspname, c.relname, a.attname,
            pg_catalog.has_column_privilege(c.oid, a.attnum, 'SELECT')
                AND pg_catalog.has_schema_privilege(n.oid, 'USAGE')
                AND NOT pg_catalog.row_security_active(c.oid)
                AND NOT pg_catalog.pg_is_other_temp_schema(n.oid) AS is_readable
        FROM pg_catalog.pg_attribute a
        JOIN pg_catalog.pg_class c ON c.oid = a.attrelid
        JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE a.atttypid = ANY (types) AND a.attnum > 0 AND NOT a.attisdropped
            AND c.oid >= {FIRST_USER_OID:l} AND c.relkind IN ('r', 'm') AND c.relispopulated
            AND n.nspname <> 'pg_large_objects'
    LOOP
        EXIT WHEN holder IS NOT NULL;
        may_hold := true;
        IF stored.is_readable THEN
            EXECUTE pg_catalog.format(
                'SELECT EXISTS (SELECT FROM ONLY %I.%I WHERE %I::pg_catalog.text ~ $1)',
                stored.nspname, stored.relname, stored.attname)
            INTO may_hold USING '\m{oid:l}\M'::pg_catalog.text;
        END IF;
        IF may_hold THEN
            holder := pg_catalog.format(
                'column %I.%I.%I', stored.nspname, stored.relname, stored.attname);
        END IF;
    END LOOP;"""
