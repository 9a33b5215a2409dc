// Package elasticsearch projects lists into Elasticsearch 8 or 9, or OpenSearch, for full-text search
// ([cqrsflow.Search]). Without this feature, or while an index is unavailable or lags behind, PostgreSQL runs the
// search and finds the same streams. https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/search.md describes the
// indexes.
package elasticsearch

import (
	"context"
	"fmt"
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/mirror"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Config configures the connection to Elasticsearch. If a field is not set, its value comes from its environment
// variable or from the configuration file. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// URL contains the URLs of the nodes. If it is empty, full-text search uses PostgreSQL.
	URL []string `key:"elasticsearch.url" format:"http" help:"Elasticsearch node URLs. All processes with the role project or api need the same URLs. If unset, full-text search uses PostgreSQL."`
	// APIKey is the API key, in the encoded form that Elasticsearch returns.
	APIKey string `key:"elasticsearch.api_key" secret:"true" help:"API key, in the encoded form that Elasticsearch returns."`
	// CA is the path of a PEM file with the certificate authorities to trust.
	CA string `key:"elasticsearch.ca_file" format:"path" help:"PEM file of the certificate authorities to trust."`
}

// Part adds the elasticsearch feature, with the default configuration. Elasticsearch is used only if a URL is set.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return app.FeaturePart(app.Feature{
		Name:      "elasticsearch",
		Consumers: indexes,
		Start:     start,
		Doctor:    doctor,
		Settings: config.Section{
			Title:  "Elasticsearch",
			About:  "Elasticsearch 8 or 9, or OpenSearch (elasticsearch.Part), for full-text search.",
			Struct: c,
		},
	})
}

// connect returns a client. It does not contact the server.
func (c Config) connect(prefix string) (*elastic.Client, error) {
	cfg := elastic.Config{URLs: c.URL, APIKey: c.APIKey, Prefix: prefix}
	if c.CA != "" {
		var err error
		if cfg.CA, err = os.ReadFile(c.CA); err != nil {
			return nil, fmt.Errorf("%w: elasticsearch.ca_file: %w", event.ErrConfig, err)
		}
	}

	return elastic.Connect(cfg)
}

// searcher is the app.Searcher of a process.
type searcher struct{ client *elastic.Client }

// Search returns a reader of the list that uses the index for full-text search.
func (s searcher) Search(rows *readstore.States) queryservice.States {
	return mirror.NewStates(rows, s.client)
}

// start creates the client, if Elasticsearch is configured and the process fills or searches the indexes.
func start(process *app.Process) error {
	cfg := config.Of[Config](process.Settings)
	if len(cfg.URL) == 0 || !process.Has(config.RoleProject, config.RoleAPI) {
		return nil
	}

	client, err := cfg.connect(process.Settings.General.Prefix)
	if err != nil {
		return err
	}

	process.Group.Defer("Elasticsearch connections", client.Close)
	process.Searcher = searcher{client}
	return nil
}

// doctor checks the connection and the privileges, for the "doctor" subcommand. It returns the name of the check, or ""
// if the process does not use Elasticsearch.
func doctor(ctx context.Context, process *app.Process) (string, error) {
	cfg := config.Of[Config](process.Settings)
	if len(cfg.URL) == 0 || !process.Has(config.RoleProject, config.RoleAPI) {
		return "", nil
	}

	client, err := cfg.connect(process.Settings.General.Prefix)
	if err != nil {
		return "search", err
	}
	defer client.Close()

	return "search", client.CheckAccess(ctx, process.Has(config.RoleProject))
}

// indexes returns one consumer for each list that can be searched. The consumer copies the list's rows to an index.
func indexes(_ []*aggregates.Type, lists []*listing.List, settings *config.Settings) (consumers []app.Consumer) {
	for _, list := range lists {
		if len(list.SearchFields) == 0 {
			continue
		}

		consumers = append(consumers, app.Consumer{
			Projection: mirror.Index{List: list}.Projection(),
			Kind:       contract.Index,
			Off:        !settings.Has("elasticsearch.url"),
			Sink: func(process *app.Process, recorded *pgstore.Versions, _ *runner.Config) rebuild.Store {
				return mirror.NewVersions(process.Store, recorded, mirror.Index{
					List:   list,
					Client: process.Searcher.(searcher).client,
				}, process.Log)
			},
		})
	}

	return consumers
}
