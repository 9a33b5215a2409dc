#!/usr/bin/env bash
# Measures cqrsflow beside Kafka Streams, in turns, on one broker. It needs Go, a JDK 17 and Maven.
#
#   CQRSFLOW_KAFKA_BROKERS=HOST:PORT docs/benchmarks/peer/run.sh    the processors alone (Orders.java)
#   docs/benchmarks/peer/run.sh pipeline [FLAGS]                    to the rows (Projections.java); also set CQRSFLOW_POSTGRES_URL
#
# Both processors decide exactly once, in order, and deduplicate by command ID.
#
# Settings of the first form: ROUNDS (3), COMMANDS (1000000).
set -euo pipefail
: "${CQRSFLOW_KAFKA_BROKERS:?run.sh: set it to the broker, HOST:PORT}"
rounds=${ROUNDS:-3} commands=${COMMANDS:-1000000}
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

go build -o "$work/cqrsflow-bench" ../../../cmd/cqrsflow-bench
mvn -q -B -Dtarget="$work" compile org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies \
  -DincludeScope=runtime -DoutputDirectory="$work/libs" >&2
export CLASSPATH="$work/classes:$work/libs/*" JAVA_TOOL_OPTIONS="-XX:+UseParallelGC '-Djava.io.tmpdir=$work'"
if [ $# -gt 0 ]; then
  "$work/cqrsflow-bench" "$@" --peer "java -Xms1g peer.Projections"
  exit
fi

peer() { java peer.Orders "$@"; }
numbers() { sed -n "s/.*\"$1\": \([0-9.]*\).*/\1/p" "$work/report" | paste -sd' '; } # ours, then the bare loop's
median() { sort -n | awk '{ a[NR] = $1 } END { print (a[int((NR + 1) / 2)] + a[int(NR / 2) + 1]) / 2 }'; }

topic=cqrsflow-peer-$(date +%s)
echo "publishing the peer's commands to $topic, which stays on the broker" >&2
peer load "$topic" "$commands"
for round in $(seq "$rounds"); do
  echo "round $round of $rounds" >&2
  peer run "$topic" "$commands" >>"$work/peer"
  "$work/cqrsflow-bench" commands --commands "$commands" --rounds 1 --limit 10m --json >"$work/report"
  echo "$(numbers rate) $(numbers cpuUs)" | awk -v w="$work" '{ print $1, $3 >>(w "/ours"); print $2, $4 >>(w "/bare") }'
done

for side in ours bare peer; do
  printf '%-5s %8.0f commands/s %6.1f µs of CPU each   rounds: %s\n' "$side" "$(cut -d' ' -f1 "$work/$side" | median)" \
    "$(cut -d' ' -f2 "$work/$side" | median)" "$(cut -d' ' -f1 "$work/$side" | paste -sd' ')"
done
