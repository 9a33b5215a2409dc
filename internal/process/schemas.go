package process

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// SchemaHistory returns the recorded schemas of the system that the settings describe.
func SchemaHistory(client *kgo.Client, settings *config.Settings) evolution.History {
	processorIsRunning := func(ctx context.Context) (bool, error) {
		id := topology.ProcessorGroup(settings.General.Prefix)
		described, err := kadm.NewClient(client).DescribeGroups(ctx, id)
		if err != nil {
			return false, describeGroupError(id, err)
		}

		group := described[id]
		if group.Err != nil && !errors.Is(group.Err, kerr.GroupIDNotFound) {
			return false, describeGroupError(id, group.Err)
		}

		return len(group.Members) > 0, nil
	}
	return evolution.History{Client: client, Prefix: settings.General.Prefix, Writing: processorIsRunning}
}

// RecordFormat returns the optional parts of the record format for events and outcomes: a source URL and schema IDs. It
// returns nil if the settings request neither.
func RecordFormat(ctx context.Context, settings *config.Settings, types []*aggregates.Type) (*record.Format, error) {
	registry, err := newSchemaRegistry(settings, types)
	if err != nil {
		return nil, err
	}

	if registry == nil && settings.General.Source == "" {
		return nil, nil
	}

	schemas, err := registry.Schemas(ctx)
	return &record.Format{
		Source:  strings.TrimSuffix(settings.General.Source, "/"),
		Schemas: schemas,
		Framed:  settings.Schemas.ID == "body",
	}, err
}

// newSchemaRegistry returns nil if no registry is configured. The methods of a nil registry do nothing.
func newSchemaRegistry(settings *config.Settings, types []*aggregates.Type) (*registry, error) {
	if settings.Schemas.URL == "" {
		return nil, nil
	}

	return newRegistry(registryConfig{
		URL:      settings.Schemas.URL,
		Username: settings.Schemas.Username,
		Password: settings.Schemas.Password,
		Prefix:   settings.General.Prefix,
		Types:    types,
	})
}
