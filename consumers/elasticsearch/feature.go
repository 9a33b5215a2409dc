package elasticsearch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/mirror"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// checkTimeout limits the requests that must not delay a start or an erasure if Elasticsearch hangs.
const checkTimeout = 10 * time.Second

// connect returns a client. It does not contact the server.
func connect(settings *config.Settings) (*elastic.Client, error) {
	c := config.Of[Config](settings)
	cfg := elastic.Config{URLs: c.URL, APIKey: c.APIKey, Prefix: settings.General.Prefix}
	if c.CA != "" {
		var err error
		if cfg.CA, err = os.ReadFile(c.CA); err != nil {
			return nil, fmt.Errorf("%w: elasticsearch.ca_file: %w", event.ErrConfig, err)
		}
	}

	return elastic.Connect(cfg)
}

func isConfigured(settings *config.Settings) bool { return len(config.Of[Config](settings).URL) > 0 }

// customIndexes returns the application's indexes.
func customIndexes(p *app.Program, client *elastic.Client) (indexes []mirror.Index) {
	for _, resolved := range p.Indexes {
		index := resolved.Model.(mirror.Index)
		index.Client = client
		indexes = append(indexes, index)
	}

	return indexes
}

// searcher implements reads.Searcher.
type searcher struct {
	process *app.Process
	client  *elastic.Client
}

func (s searcher) Search(rows *readstore.States) reads.States {
	return mirror.NewStates(rows, s.client)
}

func (s searcher) Index(model readstore.Model, waiter *readstore.Waiter) reads.SearchIndex {
	indexes := customIndexes(s.process.Program, s.client)
	i := slices.IndexFunc(indexes, func(index mirror.Index) bool { return index.Name() == model.Name })
	return mirror.NewQueried(s.process.Store.Pool(), indexes[i], model, waiter)
}

func (s searcher) Abandoned(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return mirror.Abandoned(ctx, s.process.Store.Pool(), s.client)
}

func (s searcher) Refresh(ctx context.Context) error {
	for _, consumer := range consumersOf(s.process.Program, s.process.Settings) {
		index := consumer.Model.(mirror.Index)
		index.Client = s.client
		if err := index.Refresh(ctx, s.process.Store.Pool()); err != nil {
			return fmt.Errorf("%s: %w", index.Name(), err)
		}
	}

	return nil
}

func (s searcher) DeleteAll(ctx context.Context) error {
	defer s.client.Close()
	names, err := s.client.List(ctx, "")
	for _, name := range names {
		err = errors.Join(err, s.client.Delete(ctx, name))
	}

	return err
}

// start creates the client, if Elasticsearch is configured and the process fills or searches the indexes.
func start(process *app.Process) error {
	if !process.Has(config.RoleProject, config.RoleAPI) {
		return nil
	}

	if !isConfigured(process.Settings) {
		for _, index := range process.Program.Indexes {
			note := offNote(index.Model.Name())
			process.Log.Info(note)
			process.Notes = append(process.Notes, "\n"+note+"\n")
		}

		return nil
	}

	client, err := connect(process.Settings)
	if err != nil {
		return err
	}

	process.Group.Defer("Elasticsearch connections", client.Close)
	process.Searcher = searcher{process, client}
	process.At(app.Configure, func(ctx context.Context) error { return checkLayouts(ctx, process, client) })
	return nil
}

func offNote(index string) string {
	return fmt.Sprintf("The index %s is off, and its queries return 503, until %s is set.", index, elastic.Setting)
}

// checkLayouts keeps a release with a wrong definition from starting, before it has requested a version. If
// Elasticsearch is unavailable now, the consumer reports the mistake when it creates the index.
func checkLayouts(ctx context.Context, process *app.Process, client *elastic.Client) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	for _, index := range customIndexes(process.Program, client) {
		if isBuilt(ctx, process, index) {
			continue // The definition has worked before.
		}

		err := client.CheckLayout(ctx, index.Name(), index.Layout())
		if errors.Is(err, event.ErrConfig) {
			return fmt.Errorf("the index %s: %w", index.Name(), err)
		}
	}

	return nil
}

func isBuilt(ctx context.Context, process *app.Process, index mirror.Index) bool {
	store, err := consumerserver.OpenStore(ctx, process.Settings, process.Log)
	if err != nil {
		return false
	}
	defer store.Close()

	return index.IsBuilt(ctx, store.Pool())
}

// doctor checks the connection, the privileges and the names, for the "doctor" subcommand. It returns the name of the
// check, or "" if the process does not use Elasticsearch.
func doctor(ctx context.Context, process *app.Process) (string, error) {
	const subject = "search"
	isUsed := isConfigured(process.Settings) || len(process.Program.Indexes) > 0
	if !isUsed || !process.Has(config.RoleProject, config.RoleAPI) {
		return "", nil
	}

	if !isConfigured(process.Settings) {
		for _, index := range process.Program.Indexes {
			process.Notes = append(process.Notes, offNote(index.Model.Name()))
		}

		return subject, nil
	}

	client, err := connect(process.Settings)
	if err != nil {
		return subject, err
	}
	defer client.Close()

	if err := client.CheckAccess(ctx, process.Has(config.RoleProject)); err != nil {
		return subject, err
	}

	for _, index := range process.Program.Indexes {
		if err := client.CheckAliasUnused(ctx, client.Name(index.Model.Name())); err != nil {
			return subject, err
		}
	}

	if process.Has(config.RoleProject) {
		if err := checkLayouts(ctx, process, client); err != nil {
			return subject, err
		}
	}

	if err := noteAbandoned(ctx, process, client); err != nil { // Another check reports the problems of PostgreSQL.
		process.Notes = append(process.Notes, "abandoned indexes cannot be listed: "+err.Error())
	}

	return subject, nil
}

func noteAbandoned(ctx context.Context, process *app.Process, client *elastic.Client) error {
	store, err := consumerserver.OpenStore(ctx, process.Settings, process.Log)
	if err != nil {
		return err
	}
	defer store.Close()

	names, err := mirror.Abandoned(ctx, store.Pool(), client)
	for _, name := range names {
		process.Notes = append(process.Notes, "the database does not know the index "+name+", so no update or "+
			"erasure reaches it; delete it, unless another installation uses it")
	}

	return err
}

// consumersOf returns a consumer for each custom index, and for each list that can be searched.
func consumersOf(p *app.Program, settings *config.Settings) (all []app.Consumer) {
	for _, list := range p.Lists {
		if len(list.SearchFields) > 0 {
			all = append(all, consumerOf(mirror.Index{List: list}, settings))
		}
	}

	for _, index := range customIndexes(p, nil) {
		all = append(all, consumerOf(index, settings))
	}

	return all
}

func consumerOf(index mirror.Index, settings *config.Settings) app.Consumer {
	return app.Consumer{
		Projection: index.Projection(),
		Kind:       contract.Index,
		Off:        !isConfigured(settings),
		IsOptional: index.Custom == nil, // PostgreSQL can search instead.
		Sink: func(process *app.Process, recorded *pgstore.Versions, _ *runner.Config) rebuild.Store {
			index.Client = process.Searcher.(searcher).client
			return mirror.NewVersions(process.Store, recorded, index, process.Log)
		},
		Verify: func(ctx context.Context, store *pgstore.Store, show func(_, _ int64)) (pgstore.Comparison, error) {
			if !isConfigured(settings) {
				return pgstore.Comparison{Projection: index.Name(), Skipped: elastic.Setting + " is not set"}, nil
			}

			client, err := connect(settings)
			if err != nil {
				return pgstore.Comparison{}, err
			}
			defer client.Close()

			index.Client = client
			return index.Verify(ctx, store.Pool(), show)
		},
	}
}
