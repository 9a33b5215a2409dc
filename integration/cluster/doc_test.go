//go:build full

// Package cluster tests the chart on a real Kubernetes: an install, upgrades and a rollback under load, and pods that
// are killed. CQRSFLOW_CLUSTER must name a folder with three scripts: up.sh starts a cluster and prints its kubeconfig,
// load.sh copies local images into it, and down.sh stops it. run.sh does everything in one command.
package cluster
