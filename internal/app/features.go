package app

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// servers start the servers that features provide.
type servers []program.StartServers

// prepareFeatures calls Feature.Prepare. It continues after an error, and returns all errors.
func prepareFeatures(prog *program.Program, host *process.Host) (all servers, err error) {
	for _, feature := range prog.Features {
		if feature.Prepare == nil {
			continue
		}

		start, featureErr := feature.Prepare(prog, host)
		err = errors.Join(err, featureErr)
		if start != nil {
			all = append(all, start)
		}
	}

	return all, err
}

func (s servers) start(ctx context.Context) (notes []string, err error) {
	for _, start := range s {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		more, err := start(ctx)
		if err != nil {
			return nil, err
		}

		notes = append(notes, more...)
	}

	return notes, ctx.Err()
}

// features contains the extensions of a process, and their combined values. See program.Extension.
type features struct {
	extensions []program.Extension

	verifiers      []authn.Verifier
	vault          program.Vault
	experiments    producerserver.Experiments
	schemaRegistry *serde.Client
	sinks          map[string]consumerserver.Sink
	models         []readstore.Model
	notes          []string
}

// openFeatures calls Feature.Open for the features of a program, in the order of their parts.
func openFeatures(ctx context.Context, prog *program.Program, env *process.Env) (*features, error) {
	opened := &features{sinks: map[string]consumerserver.Sink{}}
	for _, feature := range prog.Features {
		if feature.Open == nil {
			continue
		}

		extension, err := feature.Open(ctx, prog, env)
		if err != nil {
			return nil, err
		}

		opened.add(extension)
	}

	return opened, nil
}

func (f *features) add(extension program.Extension) {
	f.extensions = append(f.extensions, extension)
	if extension.Verifier != nil {
		f.verifiers = append(f.verifiers, extension.Verifier)
	}

	if extension.Vault != nil {
		f.vault = extension.Vault
	}

	f.experiments = cmp.Or(extension.Experiments, f.experiments)
	f.schemaRegistry = cmp.Or(extension.SchemaRegistry, f.schemaRegistry)
	maps.Copy(f.sinks, extension.Sinks)
	f.models = append(f.models, extension.Models...)
	f.notes = append(f.notes, extension.Notes...)
}

// connect lets the features create their tables and topics.
func (f *features) connect(ctx context.Context, env *process.Env) (notes []string, err error) {
	for _, extension := range f.extensions {
		if extension.Connect == nil {
			continue
		}

		more, err := retry(ctx, env, func() ([]string, error) { return extension.Connect(ctx) })
		if err != nil {
			return nil, err
		}

		notes = append(notes, more...)
	}

	return notes, nil
}

// searcher returns the search server of a feature. It returns nil if there is none, or if store is nil.
func (f *features) searcher(store *consumerserver.Store) reads.Searcher {
	for _, extension := range f.extensions {
		if extension.Searcher != nil && store != nil {
			return extension.Searcher(store.Pool())
		}
	}

	return nil
}

// served is the sum of the features' program.Served.
type served struct {
	api       api.Extensions
	backends  map[string]http.Handler
	finishers []func(context.Context) ([]string, error)
}

// serve starts the work of the features. It runs their consumers, and adds their handlers to the operations port.
func (f *features) serve(ctx context.Context, services *program.Services) (served, error) {
	all := served{backends: map[string]http.Handler{}}
	for _, extension := range f.extensions {
		if extension.Serve == nil {
			continue
		}

		added, err := retry(ctx, services.Env, func() (program.Served, error) { return extension.Serve(ctx, services) })
		if err != nil {
			return served{}, err
		}

		services.Consumers.Add(added.Consumers)
		for pattern, handler := range added.OnOperationsPort {
			services.Ops.Handle(pattern, handler)
		}

		all.api.Add(added.API)
		maps.Copy(all.backends, added.Backends)
		if added.Finish != nil {
			all.finishers = append(all.finishers, added.Finish)
		}
	}

	return all, nil
}

// front returns the handler of the public port: that of the gateway, or one that passes requests directly to the
// backends.
func (f *features) front(
	ctx context.Context, services *program.Services, backends map[string]http.Handler,
) (http.Handler, error) {
	for _, extension := range f.extensions {
		if extension.Front != nil {
			return retry(ctx, services.Env, func() (http.Handler, error) {
				return extension.Front(services, backends)
			})
		}
	}

	return withoutGateway(services, backends)
}
