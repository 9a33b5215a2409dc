-- +goose Up
-- This follows tenants.sql, and fails if an object of the program's migrations can bypass the views of the tenant.
-- It is an allow-list: a kind of object that it does not know is a problem. An object may reach the rows of all
-- tenants only if its name begins with all_.
-- +goose StatementBegin
DO $$
DECLARE
    here       oid := to_regnamespace(quote_ident(current_schema()));
    -- The transactions of the migrations. A catalog row with one of these IDs was written by a migration.
    migrated   xid[] := ARRAY(SELECT xmin FROM migrations WHERE version_id > 0);
    -- The tables of the program, with their partitions.
    tables     oid[] := ARRAY(SELECT oid FROM pg_class
                              WHERE relnamespace = here AND relkind IN ('r', 'p') AND relname <> 'migrations');
    -- The tables and views with rows of all tenants, also those of other read models.
    unfiltered oid[] := tables || ARRAY(SELECT oid FROM pg_class WHERE relkind IN ('r', 'p', 'v') AND starts_with(relname, 'all_'));
    -- The views that tenants.sql has put in place of the tables.
    filters    oid[] := ARRAY(SELECT v.oid FROM pg_class v JOIN pg_class t ON t.relname = ('all_' || v.relname)::name
                              WHERE v.relnamespace = here AND v.relkind = 'v' AND t.oid = ANY (tables) AND NOT t.relispartition);
    -- Matches calls of the built-in functions that change the tenant, or that run a query or read a table given as a value.
    indirect   text := '\m(set_config|(query|table|cursor|schema|database)_to_xml\w*|ts_stat|ts_rewrite)\s*\(';
    problems   text;
BEGIN
    WITH
    -- Objects that are a part of an extension or of another object, such as the constructors of a range type.
    parts AS (
        SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0
    ),
    functions AS (
        SELECT p.*, l.lanname,
               -- The identifiers in its body.
               regexp_split_to_array(lower(coalesce(pg_get_function_sqlbody(p.oid), p.prosrc)), '[^[:alnum:]_]+') AS words
        FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
        WHERE p.prokind <> 'a' AND NOT starts_with(p.proname, 'all_') AND p.pronamespace <> 'pg_catalog'::regnamespace
          AND ('pg_proc'::regclass::oid, p.oid) NOT IN (SELECT * FROM parts)
          AND (p.pronamespace = here OR p.xmin = ANY (migrated)
               OR p.oid IN (SELECT tgfoid FROM pg_trigger WHERE tgrelid = ANY (tables)))
    ),
    -- Everything that PostgreSQL has bound to an unfiltered relation or to a function for all tenants.
    bound AS (
        SELECT d.classid, d.objid, d.refclassid, d.refobjid FROM pg_depend d
        WHERE d.deptype = 'n'
          AND (d.refclassid = 'pg_class'::regclass AND d.refobjid = ANY (unfiltered)
               OR d.refclassid = 'pg_proc'::regclass
                  AND d.refobjid IN (SELECT oid FROM pg_proc WHERE pronamespace = here AND starts_with(proname, 'all_')))
    ),
    -- The expressions that run when rows of a tenant are read or written. Functions are checked more closely below.
    expressions (classid, objid, definition) AS (
        SELECT tableoid, oid, pg_get_viewdef(oid) FROM pg_class
        WHERE relnamespace = here AND relkind = 'v' AND NOT starts_with(relname, 'all_')
        UNION ALL
        SELECT tableoid, oid, pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = ANY (tables)
        UNION ALL
        SELECT tableoid, oid, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = here AND contype = 'c'
        UNION ALL
        SELECT tableoid, oid, pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = ANY (tables) AND NOT tgisinternal
        UNION ALL
        SELECT tableoid, oid, typdefault FROM pg_type WHERE typnamespace = here
        UNION ALL
        SELECT 'pg_proc'::regclass, oid, coalesce(pg_get_function_sqlbody(oid), prosrc) FROM functions
    ),
    found (classid, objid, reason) AS (
        -- The kinds of objects.
        SELECT classid, objid, 'is not a kind of object that is known to be safe'
        FROM pg_depend
        WHERE refclassid = 'pg_namespace'::regclass AND refobjid = here AND (classid, objid) NOT IN (SELECT * FROM parts)
          AND classid <> ALL ('{pg_class, pg_proc, pg_type, pg_operator, pg_collation, pg_statistic_ext, pg_ts_config, pg_ts_dict,
                                pg_extension, pg_default_acl, pg_publication_namespace}'::regclass[])
        UNION ALL
        SELECT tableoid, oid, 'cannot be restricted to a tenant; use a table or a view'
        FROM pg_class WHERE relnamespace = here AND relkind NOT IN ('r', 'p', 'v', 'i', 'I', 'S', 'c')
        UNION ALL
        SELECT e.tableoid, e.oid, 'is not a trusted extension; install it in another schema'
        FROM pg_extension e
        WHERE e.extnamespace = here
          AND NOT EXISTS (SELECT FROM pg_available_extension_versions v WHERE v.name = e.extname AND v.trusted)

        -- Tables.
        UNION ALL
        SELECT tableoid, oid, 'is outside the schema of the read model; create it without a schema name'
        FROM pg_class
        WHERE xmin = ANY (migrated) AND relnamespace <> here AND relkind IN ('r', 'p', 'm', 'f') AND relpersistence <> 't'
          AND (tableoid, oid) NOT IN (SELECT * FROM parts)
        UNION ALL
        SELECT c.tableoid, c.oid, 'inherits from another table, or is a partition across schemas; use separate tables'
        FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
        WHERE (i.inhrelid = ANY (tables) OR i.inhparent = ANY (tables))
          AND NOT (c.relispartition AND i.inhrelid = ANY (tables) AND i.inhparent = ANY (tables))
        UNION ALL
        SELECT tableoid, oid, 'has the rows of all tenants, so its name must begin with all_'
        FROM pg_class WHERE oid = ANY (tables) AND NOT starts_with(relname, 'all_')
        UNION ALL
        SELECT 'pg_class'::regclass, a.attrelid, 'has a column tenant whose collation makes different tenants equal; remove the collation'
        FROM pg_attribute a JOIN pg_collation c ON c.oid = a.attcollation
        WHERE a.attrelid = ANY (tables) AND a.attname = 'tenant' AND NOT c.collisdeterministic
        UNION ALL
        SELECT tableoid, oid, 'counts the rows of all tenants; use an ID from the event, or a sequence whose name begins with all_'
        FROM pg_class
        WHERE relnamespace = here AND relkind = 'S' AND NOT starts_with(relname, 'all_')
          AND oid IS DISTINCT FROM pg_get_serial_sequence('migrations', 'id')::regclass

        -- Keys. PostgreSQL enforces them on the tables, not on the views.
        UNION ALL
        SELECT 'pg_class'::regclass, i.indexrelid, 'must include the column tenant, compared for equality'
        FROM pg_index i
        LEFT JOIN pg_constraint x ON x.conindid = i.indexrelid AND x.contype = 'x'
        WHERE i.indrelid = ANY (tables) AND (i.indisunique OR i.indisexclusion) AND NOT EXISTS (
            SELECT FROM generate_series(0, i.indnkeyatts - 1) n
            JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n] AND a.attname = 'tenant'
            JOIN pg_collation c ON c.oid = i.indcollation[n] AND c.collisdeterministic
            WHERE x.oid IS NULL OR x.conexclop[n + 1] = '=(text, text)'::regoperator)
        UNION ALL
        SELECT k.tableoid, k.oid, 'must refer from the column tenant to the column tenant of a table of the read model'
        FROM pg_constraint k
        WHERE k.contype = 'f' AND k.conrelid = ANY (tables) AND NOT (k.confrelid = ANY (tables) AND EXISTS (
            SELECT FROM unnest(k.conkey, k.confkey) AS pair (child, parent)
            JOIN pg_attribute c ON c.attrelid = k.conrelid AND c.attnum = pair.child AND c.attname = 'tenant'
            JOIN pg_attribute p ON p.attrelid = k.confrelid AND p.attnum = pair.parent AND p.attname = 'tenant'))

        -- Rules, policies and triggers.
        UNION ALL
        SELECT r.tableoid, r.oid, 'is bound to the rows of all tenants; use a trigger'
        FROM pg_rewrite r JOIN pg_class c ON c.oid = r.ev_class WHERE c.relnamespace = here AND r.rulename <> '_RETURN'
        UNION ALL
        SELECT tableoid, oid, 'is bound to the rows of all tenants; use a view'
        FROM pg_policy WHERE polrelid = ANY (tables)
        UNION ALL
        SELECT tableoid, oid, 'can be deferred to the commit, when another tenant is current; remove DEFERRABLE'
        FROM pg_trigger WHERE tgrelid = ANY (tables) AND tgdeferrable AND NOT tgisinternal

        -- Views, and functions with an SQL body, are bound to their tables when they are created.
        UNION ALL
        SELECT v.tableoid, v.oid, format('uses %s, which is for all tenants, so its name must begin with all_',
                                         pg_describe_object(b.refclassid, b.refobjid, 0))
        FROM bound b JOIN pg_rewrite r ON b.classid = r.tableoid AND b.objid = r.oid JOIN pg_class v ON v.oid = r.ev_class
        WHERE r.rulename = '_RETURN' AND v.oid <> ALL (filters) AND NOT starts_with(v.relname, 'all_')
          AND (v.relnamespace = here OR r.xmin = ANY (migrated))
        UNION ALL
        SELECT b.classid, b.objid, 'is bound to the rows of all tenants; write its body as a string (AS ''...'') that names no all_ object'
        FROM bound b JOIN functions f ON b.classid = 'pg_proc'::regclass AND b.objid = f.oid

        -- An operator, an aggregate, a default or a check would call such a function under another name.
        UNION ALL
        SELECT b.classid, b.objid, format('uses %s, which is for all tenants', pg_describe_object(b.refclassid, b.refobjid, 0))
        FROM bound b
        WHERE b.refclassid = 'pg_proc'::regclass
          AND (b.classid = ANY ('{pg_operator, pg_attrdef, pg_constraint, pg_type, pg_cast}'::regclass[])
               OR b.classid = 'pg_proc'::regclass
                  AND b.objid IN (SELECT oid FROM pg_proc WHERE prokind = 'a' AND NOT starts_with(proname, 'all_')))

        -- PostgreSQL records no dependencies on its own functions, so they are found in the text of expressions.
        UNION ALL
        SELECT classid, objid, 'must not change the tenant, or read tables through a function such as query_to_xml'
        FROM expressions WHERE definition ~* indirect
        UNION ALL
        SELECT classid, objid, 'reads statistics, which have values of all tenants'
        FROM expressions WHERE definition ~* '\mpg_(stats|statistic)(_ext\w*)?\M'

        -- A body that is a string finds the views by name, each time it runs.
        UNION ALL
        SELECT 'pg_proc'::regclass, f.oid, reason
        FROM functions f, LATERAL (VALUES
            (f.lanname NOT IN ('sql', 'plpgsql'), 'must be written in SQL or PL/pgSQL'),
            (f.prosecdef, 'must not be SECURITY DEFINER'),
            (f.proconfig <> ARRAY['search_path=' || quote_ident(current_schema())],
                'must have no SET clause but SET search_path FROM CURRENT'),
            (f.words && '{set_config, tg_table_name, tg_relname, tg_relid}' OR f.prosrc ~* '\m(re)?set\s+(local\s+|session\s+)?"?cqrsflow\M',
                'must not change the tenant, or use the name of its trigger''s table'),
            -- A type, a regclass value or a catalog can supply the name of the unfiltered table.
            (f.lanname = 'plpgsql' AND 'execute' = ANY (f.words),
                'must not run dynamic SQL (EXECUTE), because the tables that it uses cannot be checked'),
            -- A temporary table stays on the connection, which serves the next tenant, too.
            (f.prosrc ~* '\m(create\s+(\w+\s+){0,4}(table|view|sequence)|into\s+(\w+\s+)?temp(orary)?\s+(?!from\M)\w+)\M',
                'must not create tables, not even temporary ones, because all tenants would share them'),
            (f.prosqlbody IS NULL AND f.words && ARRAY(
                    SELECT lower(relname) COLLATE "default" FROM pg_class WHERE oid = ANY (unfiltered)
                    UNION SELECT lower(proname) COLLATE "default" FROM pg_proc WHERE pronamespace = here AND starts_with(proname, 'all_')),
                'names an object for all tenants, so its own name must begin with all_'),
            -- A prepared statement keeps the result of an immutable function, and is then used for other tenants.
            (f.provolatile = 'i' AND f.words && ('current_setting'::text || ARRAY(
                    SELECT lower(relname) COLLATE "default" FROM pg_class WHERE relnamespace = here AND relkind = 'v'
                    UNION SELECT lower(proname) COLLATE "default" FROM pg_proc WHERE pronamespace = here AND provolatile <> 'i')),
                'depends on the tenant, so it must be STABLE instead of IMMUTABLE')
        ) AS checks (failed, reason)
        WHERE failed
    ),
    lines (line) AS (
        SELECT pg_describe_object(classid, objid, 0) || ' ' || reason FROM found
        UNION
        SELECT format('migration %s runs after the tables are restricted; give it a number of at most 14 digits', version_id)
        FROM migrations WHERE version_id > 999999999999999
    )
    SELECT string_agg(line, E'\n' ORDER BY line) INTO problems FROM lines;

    IF problems IS NOT NULL THEN
        RAISE E'the read model gets events of tenants, and these objects could cross tenants; correct its migrations, and raise its SchemaVersion:\n%', problems;
    END IF;
END
$$;
-- +goose StatementEnd
