// Package elasticsearch projects events and states into Elasticsearch 8 or 9, or OpenSearch. It has two kinds of index:
//
//   - An [Index] has the application's own mapping, and documents for events ([FromEvents]) or for the current states
//     of streams ([From]). Custom queries use it with [Search], and other programs through its alias.
//   - Each list with [cqrsflow.Search] gets a built-in index. Without this feature, or while that index is unavailable
//     or lags behind, PostgreSQL runs the search and finds the same streams.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/elasticsearch.md.
package elasticsearch

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Config configures the connection to Elasticsearch. If a field is not set, its value comes from its environment
// variable or from the configuration file. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// URL contains the URLs of the nodes. If it is empty, full-text search uses PostgreSQL, and custom indexes are off.
	URL []string `key:"elasticsearch.url" format:"http" help:"Elasticsearch node URLs. All processes with the role project or api need the same URLs. If unset, full-text search uses PostgreSQL, and custom indexes are off."`
	// APIKey is the API key, in the encoded form that Elasticsearch returns.
	APIKey string `key:"elasticsearch.api_key" secret:"true" help:"API key, in the encoded form that Elasticsearch returns."`
	// CA is the path of a PEM file with the certificate authorities to trust.
	CA string `key:"elasticsearch.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
}

// Part adds the elasticsearch feature, with the default configuration and the application's indexes. Elasticsearch is
// used only if a URL is set.
//
// For lists, PostgreSQL still runs the searches that are sorted by a text field, and those that filter, sort or count
// by a uint64, a date or a decimal, because the index has neither that order of texts nor these types. A client that
// must find its own change in a list can wait for the index in two ways:
//
//   - A search with the header Cqrs-After waits up to three seconds. If the index does not include the change by then,
//     PostgreSQL runs the search, so the client finds its change in either case.
//   - A command with the header "Cqrs-Wait-For: search" responds when the index includes the change. While the index is
//     unavailable, paused or being filled, the command waits until its timeout, and then reports "behind".
//
// The index of a list is filled from the list's rows. Operators see it as a read model with a name such as
// tickets_search.
func Part(indexes ...Index) cqrsflow.Part { return Config{}.Part(indexes...) }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part(indexes ...Index) cqrsflow.Part {
	var domain program.Entry
	for _, index := range indexes {
		domain.Indexes = append(domain.Indexes, index.projection)
	}

	feature := program.FeaturePart(program.Feature{
		Name:       "elasticsearch",
		Consumers:  consumersOf,
		CheckFiles: checkFiles,
		Prepare:    prepare,
		Open:       open,
		Settings: config.Section{
			Title:  "Elasticsearch",
			About:  "Elasticsearch 8 or 9, or OpenSearch (elasticsearch.Part), for search and custom indexes.",
			Struct: c,
		},
		CommandLine: program.CommandLineHooks{Doctor: doctor},
		Embedded:    program.EmbeddedHooks{Reset: reset},
	})
	return program.WithEntry(feature, domain)
}
