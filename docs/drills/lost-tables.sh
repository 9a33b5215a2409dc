#!/usr/bin/env bash
# Tables of read models and their checkpoints are lost while everything runs. They are rebuilt from the log, without a
# restart. Needs psql and jq.
. "$(dirname "$0")/common.sh"
start
for id in a b c; do order $id; done
verify a b c
sql() { psql --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 "$(jq -r .postgres "$dir/dev.json")" "$@" 2>/dev/null; }
drop() { sql -c 'DROP SCHEMA cqrsflow_orders_v1, cqrsflow_history_v1, cqrsflow_meta CASCADE'; }
drop || drop || drop # the statement can deadlock with a projection, and PostgreSQL may abort either
say "the tables are gone"
until [ "$(sql -c 'SELECT count(*) FROM cqrsflow_views.orders')" = 3 ]; do sleep 0.2; done
say "the orders are back"
until do_ ready >/dev/null; do sleep 0.2; done
# Within a few seconds, the loss pauses the consumers with effects.
until do_ consumer resume --all --yes 2>/dev/null | grep 'no longer paused'; do sleep 0.5; done
verify a b c
