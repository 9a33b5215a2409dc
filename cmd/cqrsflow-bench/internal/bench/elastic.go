package bench

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
)

// ElasticConfig returns the configured connection to Elasticsearch, without a prefix.
func ElasticConfig(settings *config.Settings) (server elastic.Config, err error) {
	cfg := config.Of[elasticsearch.Config](settings)
	server = elastic.Config{URLs: cfg.URL, APIKey: cfg.APIKey}
	if cfg.CA != "" {
		if server.CA, err = os.ReadFile(cfg.CA); err != nil {
			return server, settings.InvalidValue("elasticsearch.ca_file", err)
		}
	}

	return server, nil
}

// RemoveIndexes removes the indexes with the client's prefix, even if the benchmark was interrupted.
func (r Run) RemoveIndexes(ctx context.Context, client *elastic.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	names, err := client.List(ctx, "")
	for _, index := range names {
		err = errors.Join(err, client.Delete(ctx, index))
	}

	if err != nil {
		r.Logger.Warn("cannot remove the benchmark's indexes", "error", err)
	}
}
