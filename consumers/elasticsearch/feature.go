package elasticsearch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// checkTimeout limits the requests that must not delay a start or an erasure if Elasticsearch hangs.
const checkTimeout = 10 * time.Second

// connect returns a client. It does not contact the server.
func connect(settings *config.Settings) (*elastic.Client, error) {
	c := config.Of[Config](settings)
	cfg := elastic.Config{URLs: c.URL, APIKey: c.APIKey, Prefix: settings.General.Prefix}
	if c.CA != "" {
		var err error
		if cfg.CA, err = textfile.ReadFile(c.CA, bounded.MaxConfigFile); err != nil {
			return nil, fmt.Errorf("%w: elasticsearch.ca_file: %w", event.ErrConfig, err)
		}
	}

	return elastic.Connect(cfg)
}

// checkFiles implements program.Feature.CheckFiles.
func checkFiles(_ *program.Program, settings *config.Settings) error {
	path := config.Of[Config](settings).CA
	if path == "" {
		return nil
	}

	_, err := config.LoadCAs(path, "elasticsearch.ca_file")
	return err
}

func isConfigured(settings *config.Settings) bool { return len(config.Of[Config](settings).URL) > 0 }

// customIndexes returns the application's indexes.
func customIndexes(p *program.Program, client *elastic.Client) (indexes []indexing.Index) {
	for _, resolved := range p.Indexes {
		index := resolved.Model.(indexing.Index)
		index.Client = client
		indexes = append(indexes, index)
	}

	return indexes
}

// searcher implements reads.Searcher.
type searcher struct {
	client *elastic.Client
	// db is the database of the read models.
	db      pg.DB
	indexes []indexing.Index
}

func (s searcher) Search(rows *readstore.States) reads.States {
	return indexing.NewStates(rows, s.client)
}

func (s searcher) Index(model readstore.Model, waiter *readstore.Waiter) reads.SearchIndex {
	i := slices.IndexFunc(s.indexes, func(index indexing.Index) bool { return index.Name() == model.Name })
	return indexing.NewQueried(s.db, s.indexes[i], model, waiter)
}

func (s searcher) Abandoned(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return indexing.Abandoned(ctx, s.db, s.client)
}

func (s searcher) Refresh(ctx context.Context) error {
	for _, index := range s.indexes {
		if err := index.Refresh(ctx, s.db); err != nil {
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

// prepare checks the settings of the client, if the process fills or searches the indexes.
func prepare(_ *program.Program, host *process.Host) (program.StartServers, error) {
	if !isConfigured(host.Settings) || !process.HasRole(host.Settings, config.RoleProject, config.RoleAPI) {
		return nil, nil
	}

	client, err := connect(host.Settings)
	if err != nil {
		return nil, err
	}

	client.Close()
	return nil, nil
}

// open creates the client, if Elasticsearch is configured and the process fills or searches the indexes.
func open(ctx context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	var extension program.Extension
	if !env.Has(config.RoleProject, config.RoleAPI) {
		return extension, nil
	}

	if !isConfigured(env.Settings) {
		for _, index := range prog.Indexes {
			note := offNote(index.Model.Name())
			env.Log.Info(note)
			extension.Notes = append(extension.Notes, "\n"+note+"\n")
		}

		return extension, nil
	}

	client, err := connect(env.Settings)
	if err != nil {
		return extension, err
	}

	env.Group.Defer("Elasticsearch connections", client.Close)

	indexes := allIndexes(prog, client)
	extension.Searcher = func(db pg.DB) reads.Searcher {
		return searcher{client: client, db: db, indexes: indexes}
	}
	extension.Sinks = map[string]consumerserver.Sink{}
	for _, index := range indexes {
		extension.Sinks[index.Name()] = func(store *postgres.Store, recorded *postgres.Versions) rebuild.Store {
			return indexing.NewVersions(store, recorded, index, env.Log)
		}
	}

	return extension, checkLayouts(ctx, prog, env.Settings, client)
}

func offNote(index string) string {
	return fmt.Sprintf("The index %s is off, and its queries return 503, until %s is set.", index, elastic.Setting)
}

// checkLayouts keeps a release with a wrong definition from starting, before it has requested a version. If
// Elasticsearch is unavailable now, the consumer reports the mistake when it creates the index.
func checkLayouts(ctx context.Context, prog *program.Program, settings *config.Settings, client *elastic.Client) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var errs []error
	for _, index := range customIndexes(prog, client) {
		if isBuilt(ctx, settings, index) {
			continue // The definition has worked before.
		}

		err := client.CheckLayout(ctx, index.Name(), index.Layout())
		if errors.Is(err, event.ErrConfig) {
			errs = append(errs, fmt.Errorf("the index %s: %w", index.Name(), err))
		}
	}

	return errors.Join(errs...)
}

func isBuilt(ctx context.Context, settings *config.Settings, index indexing.Index) bool {
	store, err := consumerserver.OpenStore(ctx, settings, slog.New(slog.DiscardHandler))
	if err != nil {
		return false
	}
	defer store.Close()

	return index.IsBuilt(ctx, store.Pool())
}

// doctor checks the connection, the privileges and the names, for the "doctor" subcommand.
func doctor(ctx context.Context, prog *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	diagnosis := program.Diagnosis{Subject: "search"}
	isUsed := isConfigured(settings) || len(prog.Indexes) > 0
	if !isUsed || !process.HasRole(settings, config.RoleProject, config.RoleAPI) {
		return program.Diagnosis{}, nil
	}

	if !isConfigured(settings) {
		for _, index := range prog.Indexes {
			diagnosis.Notes = append(diagnosis.Notes, offNote(index.Model.Name()))
		}

		return diagnosis, nil
	}

	client, err := connect(settings)
	if err != nil {
		return diagnosis, err
	}
	defer client.Close()

	// The checks run concurrently, because two of them create indexes, which takes seconds on a busy cluster.
	var accessErr, indexesErr error
	var checks sync.WaitGroup
	checks.Go(func() { accessErr = client.CheckAccess(ctx, process.HasRole(settings, config.RoleProject)) })
	checks.Go(func() { indexesErr = checkIndexes(ctx, prog, settings, client) })
	diagnosis.Notes = describeAbandoned(ctx, settings, client)
	checks.Wait()
	return diagnosis, cmp.Or(accessErr, indexesErr)
}

// checkIndexes checks the names and, for the role project, the definitions of the application's indexes.
func checkIndexes(ctx context.Context, prog *program.Program, settings *config.Settings, client *elastic.Client) error {
	for _, index := range prog.Indexes {
		if err := client.CheckAliasUnused(ctx, client.Name(index.Model.Name())); err != nil {
			return err
		}
	}

	if !process.HasRole(settings, config.RoleProject) {
		return nil
	}

	return checkLayouts(ctx, prog, settings, client)
}

// describeAbandoned returns a note for each index that the database does not know.
func describeAbandoned(ctx context.Context, settings *config.Settings, client *elastic.Client) (notes []string) {
	const cannotList = "abandoned indexes cannot be listed: " // Another check reports the problems of PostgreSQL.
	store, err := consumerserver.OpenStore(ctx, settings, slog.New(slog.DiscardHandler))
	if err != nil {
		return []string{cannotList + err.Error()}
	}
	defer store.Close()

	names, err := indexing.Abandoned(ctx, store.Pool(), client)
	for _, name := range names {
		notes = append(notes, "the database does not know the index "+name+", so no update or "+
			"erasure reaches it; delete it, unless another installation uses it")
	}

	if err != nil {
		notes = append(notes, cannotList+err.Error())
	}

	return notes
}

// reset implements program.EmbeddedHooks.Reset.
func reset(ctx context.Context, settings *config.Settings) error {
	if !isConfigured(settings) {
		return nil
	}

	client, err := connect(settings)
	if err != nil {
		return err
	}
	defer client.Close()

	store, err := consumerserver.OpenStore(ctx, settings, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer store.Close()

	if err := indexing.DeleteKnown(ctx, store.Pool(), client); err != nil {
		return fmt.Errorf("delete the search indexes: %w; to leave them, reset without %s",
			err, settings.Name("elasticsearch.url"))
	}

	return nil
}

// allIndexes returns an index for each list that can be searched, and the application's indexes.
func allIndexes(p *program.Program, client *elastic.Client) (indexes []indexing.Index) {
	for _, list := range p.Lists {
		if len(list.SearchFields) > 0 {
			indexes = append(indexes, indexing.Index{List: list, Client: client})
		}
	}

	return append(indexes, customIndexes(p, client)...)
}

// consumersOf returns a consumer for each index.
func consumersOf(p *program.Program, settings *config.Settings) (all []consumerserver.Definition) {
	for _, index := range allIndexes(p, nil) {
		all = append(all, consumerOf(index, settings))
	}

	return all
}

func consumerOf(index indexing.Index, settings *config.Settings) consumerserver.Definition {
	definition := consumerserver.Definition{
		Projection: index.Projection(),
		Kind:       consumerinfo.Index,
		Off:        !isConfigured(settings),
		IsOptional: index.Custom == nil, // PostgreSQL can search instead.
		Verify: func(ctx context.Context, store *postgres.Store, show func(_, _ int64)) (postgres.Comparison, error) {
			if !isConfigured(settings) {
				return postgres.Comparison{Projection: index.Name(), Skipped: elastic.Setting + " is not set"}, nil
			}
			if index.List == nil {
				const reason = "an index of events has no rows to compare it with; `projection rebuild` restores it"
				return postgres.Comparison{Projection: index.Name(), Skipped: reason}, nil
			}

			client, err := connect(settings)
			if err != nil {
				return postgres.Comparison{}, err
			}
			defer client.Close()

			index.Client = client
			return index.Verify(ctx, store.Pool(), show)
		},
	}
	if index.Custom == nil {
		return definition
	}

	definition.Documents = func(
		ctx context.Context, db pg.DB, version int, events readmodel.EventBatches, visit func(readmodel.Document) error,
	) (err error) {
		connected := index
		if connected.Client, err = connect(settings); err != nil {
			return err
		}
		defer connected.Client.Close()

		return connected.Documents(ctx, db, version, events, visit)
	}
	return definition
}
