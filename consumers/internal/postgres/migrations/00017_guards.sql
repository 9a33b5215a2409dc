-- +goose Up

-- The guards of the views (package sqlviews). They are STABLE, so each runs once, before any row is read.
-- +goose StatementBegin

-- In the transaction of a custom query, cqrsflow.readable lists the read models of which the caller may see all rows.
CREATE FUNCTION guard(consumer text, view_name text) RETURNS boolean LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
    IF consumer <> ALL (nullif(current_setting('cqrsflow.readable', true), '')::text[]) THEN
        RAISE SQLSTATE 'CQ003' USING SCHEMA = consumer, TABLE = view_name,
            MESSAGE = format('this query may not read all rows of the view %s', view_name);
    END IF;
    RETURN true;
END $$;

CREATE FUNCTION guard_tenants(view_name text) RETURNS boolean LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
    IF current_setting('cqrsflow.readable', true) <> '' AND current_setting('cqrsflow.tenant', true) <> '' THEN
        RAISE 'the caller has a tenant, but a statement reads %, with the rows of all tenants', view_name;
    END IF;
    RETURN true;
END $$;
-- +goose StatementEnd

-- Readers of the views call these functions, even if the database's default privileges would not let them.
GRANT EXECUTE ON FUNCTION guard, guard_tenants TO PUBLIC;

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
