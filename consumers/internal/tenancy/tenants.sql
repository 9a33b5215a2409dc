-- +goose Up
-- +goose StatementBegin
DO $$
DECLARE
    here  oid := to_regnamespace(quote_ident(current_schema()));
    t     record;
    key   text;
    views text[];
    view  text;
BEGIN
    -- A view is bound to its tables, not to their names. So the program's views are defined again afterwards, with the same text.
    SELECT coalesce(array_agg(format('CREATE OR REPLACE VIEW %I AS %s', relname, pg_get_viewdef(oid)) ORDER BY oid), '{}') INTO views
    FROM pg_class WHERE relnamespace = here AND relkind = 'v' AND NOT starts_with(relname, 'all_');

    FOR t IN SELECT c.oid, c.relname, c.relkind, a.attnum FROM pg_class c
             LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = 'tenant' AND a.atttypid = 'text'::regtype
             WHERE c.relnamespace = here AND c.relkind IN ('r', 'p', 'm') AND NOT c.relispartition AND c.relname <> 'migrations' ORDER BY c.oid
    LOOP
        IF t.relkind = 'm' THEN
            RAISE 'the materialized view % would mix the rows of all tenants: use a table or a view', t.relname;
        ELSIF t.attnum IS NULL THEN
            RAISE 'the read model gets events of tenants, so its table % needs the column "tenant text NOT NULL"', t.relname;
        END IF;
        SELECT indexrelid::regclass INTO key FROM pg_index
        WHERE indrelid = t.oid AND (indisunique OR indisexclusion) AND NOT t.attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]);
        IF key IS NOT NULL THEN
            RAISE 'the key % of the table % must include the column tenant, because two tenants can have the same IDs', key, t.relname;
        END IF;
        EXECUTE format('ALTER TABLE %I ALTER tenant SET DEFAULT current_setting(%L)', t.relname, 'cqrsflow.tenant');
        EXECUTE format('ALTER TABLE %I RENAME TO %I', t.relname, 'all_' || t.relname);
        EXECUTE format('CREATE VIEW %I AS SELECT * FROM %I WHERE tenant = current_setting(%L, true) WITH CHECK OPTION', t.relname, 'all_' || t.relname, 'cqrsflow.tenant');
    END LOOP;

    FOREACH view IN ARRAY views LOOP
        EXECUTE view;
    END LOOP;
END
$$;
-- +goose StatementEnd
