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

-- The domain <consumer>_is_guarded is a seal, which says that the views of a read model have their guards. It is a type, because each
-- query looks for it, and reading a row would cost more. Release 0.2.0 removes the guards when it replaces the views, but it then also
-- changes one of these columns.
-- +goose StatementBegin
CREATE FUNCTION drop_seal() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('DROP DOMAIN IF EXISTS %I.%I', TG_TABLE_SCHEMA, OLD.consumer || '_is_guarded');
    RETURN NULL;
END $$;
-- +goose StatementEnd

CREATE TRIGGER drop_seal AFTER UPDATE OF active_version, filled_version, withdrawn OR DELETE ON consumers
FOR EACH ROW EXECUTE FUNCTION drop_seal();
