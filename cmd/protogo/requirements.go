//go:build requirements

package main

// This file is never compiled, but `go mod tidy` reads it. It keeps the modules that cqrsflow's optional packages need
// in the go.mod of an application that has this tool. Otherwise, after an edit that imports both such a package and the
// package of a new schema, `go generate` would demand `go mod tidy`, which fails until the schema's code exists.

import (
	_ "github.com/cqrsflow/cqrsflow/auth/accounts"
	_ "github.com/cqrsflow/cqrsflow/cli"
	_ "github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	_ "github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	_ "github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	_ "github.com/cqrsflow/cqrsflow/consumers/schedule"
	_ "github.com/cqrsflow/cqrsflow/extras/console"
	_ "github.com/cqrsflow/cqrsflow/extras/embedded"
	_ "github.com/cqrsflow/cqrsflow/extras/otlp"
	_ "github.com/cqrsflow/cqrsflow/gateway"
	_ "github.com/cqrsflow/cqrsflow/imports/xlsx"
	_ "github.com/cqrsflow/cqrsflow/variants/compare"
	_ "github.com/cqrsflow/cqrsflow/variants/experiments"
)
