-- +goose Up

-- The guard of the views (package sqlviews). It is STABLE, so it runs once, before any row is read. In the transaction of a custom query,
-- cqrsflow.readable lists the read models of which the caller may see all rows. consumer is null for a filtered view.
-- +goose StatementBegin
CREATE FUNCTION guard(consumer text, view_name text, has_all_tenants boolean) RETURNS boolean LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
DECLARE
    readable text[] := nullif(current_setting('cqrsflow.readable', true), '');
    stack    text;
    caller   text;
BEGIN
    IF readable IS NULL THEN
        RETURN true;
    END IF;
    IF consumer IS NOT NULL AND consumer <> ALL (readable) THEN
        RAISE SQLSTATE 'CQ003' USING SCHEMA = consumer, TABLE = view_name,
            MESSAGE = format('this query may not read all rows of the view %s', view_name);
    END IF;
    IF has_all_tenants AND current_setting('cqrsflow.tenant', true) <> '' THEN
        RAISE 'the caller has a tenant, but a statement reads %, with the rows of all tenants', view_name;
    END IF;

    -- A plan keeps the result of an immutable function, and is then used for other callers. The stack has a line such as
    -- 'SQL function "name" …' or 'PL/pgSQL function name(…' for each function, which requires messages in English.
    GET DIAGNOSTICS stack = PG_CONTEXT;
    IF strpos(stack, E'\n') > 0 THEN
        SELECT proname INTO caller FROM pg_proc
        WHERE oid >= 16384 AND provolatile = 'i' -- Lower IDs are those of built-in objects.
            AND stack ~ ('(?n)^\S+ function (\S+\.)?"?' || regexp_replace(proname, '\W', '.', 'g') || '["(]');
        IF FOUND THEN
            RAISE 'the function % reads the view %, whose rows depend on the caller, so it must be STABLE instead of IMMUTABLE',
                caller, view_name;
        END IF;
    END IF;
    RETURN true;
END $$;
-- +goose StatementEnd

-- All readers of the views need this, whatever the database's default privileges are.
GRANT EXECUTE ON FUNCTION guard TO PUBLIC;

-- Fails unless the filters exist, and those of the views that exist use the function guard.
-- +goose StatementBegin
CREATE FUNCTION require_views(filters text[], view_schema text, views text[], guard regproc) RETURNS void LANGUAGE plpgsql STABLE AS $$
DECLARE
    name    text;
    view_id oid;
BEGIN
    FOREACH name IN ARRAY filters LOOP
        IF to_regnamespace(quote_ident(name)) IS NULL THEN
            RAISE SQLSTATE 'CQ004' USING MESSAGE = format('the schema %s with filtered views does not exist yet', name);
        END IF;
    END LOOP;
    FOREACH name IN ARRAY views LOOP
        view_id = to_regclass(format('%I.%I', view_schema, name));
        PERFORM FROM pg_depend
        WHERE classid = 'pg_rewrite'::regclass AND objid = (SELECT oid FROM pg_rewrite WHERE ev_class = view_id AND rulename = '_RETURN')
            AND refclassid = 'pg_proc'::regclass AND refobjid = guard;
        IF NOT FOUND AND view_id IS NOT NULL THEN
            RAISE SQLSTATE 'CQ004' USING MESSAGE = format('the view %s has no guard yet', name);
        END IF;
    END LOOP;
END $$;
-- +goose StatementEnd
