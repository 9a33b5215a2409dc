#!/usr/bin/env bash
# Runs a PostgreSQL primary with a synchronous standby in the foreground, for `cqrsflow-bench shop`. It prints the URL of
# the primary when the standby is in sync, and removes all data when it is stopped. Local users need no password.
#
#   benchmarks/postgres.sh [PORT]
#
# The default port is 15432. Settings: PG_BIN (the directory of initdb), TMPDIR (the place for the data; use a real disk),
# REPLICATION_PORT (a proxy to PORT, through which the standby connects).
set -euo pipefail
port=${1:-15432}
bin=${PG_BIN:-$(pg_config --bindir)}
data=$(mktemp -d)
cd "$data"

# PostgreSQL refuses to run as root.
as_owner=(env)
if [ "$(id -u)" = 0 ]; then
  chown nobody "$data"
  as_owner=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
fi

servers=()
stop() {
  kill -QUIT "${servers[@]}" 2>/dev/null || true
  wait
  rm -rf "$data"
}
trap stop EXIT
trap 'exit 143' INT TERM

start() {
  "${as_owner[@]}" "$bin/postgres" -D "$@" &
  servers+=($!)
}

# await waits until a query returns true. It uses the private socket, because another server may have the port.
await() {
  until [ "$("$bin/psql" -X -h "$data" -p "$port" -U cqrsflow -d postgres -Atc "$1" 2>/dev/null)" = t ]; do
    for server in "${servers[@]}"; do
      kill -0 "$server" # ends the script if a server has failed
    done
    sleep 0.2
  done
}

"${as_owner[@]}" "$bin/initdb" -D primary -U cqrsflow --auth trust --encoding UTF8 --locale C --no-sync >/dev/null
cat >>primary/postgresql.conf <<SETTINGS
listen_addresses = '127.0.0.1'
port = $port
unix_socket_directories = '$data'
synchronous_standby_names = 'standby'
shared_buffers = 256MB
max_connections = 200
wal_keep_size = 512MB
# A checkpoint would slow down whichever contender is being measured.
checkpoint_timeout = 30min
max_wal_size = 4GB
log_checkpoints = off
SETTINGS
start primary
await "SELECT true"

"${as_owner[@]}" "$bin/pg_basebackup" -h 127.0.0.1 -p "${REPLICATION_PORT:-$port}" -U cqrsflow -D standby --write-recovery-conf \
  --checkpoint fast --no-sync
start standby -c cluster_name=standby -c listen_addresses= -c port=$((port + 1))
await "SELECT sync_state = 'sync' FROM pg_stat_replication WHERE application_name = 'standby'"

echo "postgres://cqrsflow@127.0.0.1:$port/postgres"
wait -n
