#!/usr/bin/env bash
# Tests the chart on a real Kubernetes. CQRSFLOW_CLUSTER must name the folder of up.sh, load.sh and down.sh. It takes
# about 35 minutes on two cores. Arguments are passed to go test, such as -run Upgrade.
set -euo pipefail
cd "$(dirname "$0")/../.."
: "${CQRSFLOW_CLUSTER:?must name the folder of up.sh, load.sh and down.sh, which start and stop a Kubernetes on this machine}"
CQRSFLOW_CLUSTER=$(cd "$CQRSFLOW_CLUSTER" && pwd)
export CQRSFLOW_CLUSTER CQRSFLOW_CLUSTER_REQUIRED=yes
# KEEP=yes keeps the cluster running for the next test.
[ -n "${KEEP:-}" ] || trap '"$CQRSFLOW_CLUSTER/down.sh"' EXIT
go test -tags full -count=1 -timeout=60m -v ./integration/cluster "$@"
