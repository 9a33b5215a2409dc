// Package containers starts Kafka, PostgreSQL and Elasticsearch in Docker for an application's tests, with
// testcontainers-go:
//
//	func TestMain(m *testing.M) { cqrsflowtest.MainOn(m, containers.Start, config, parts...) }
//
// Without Docker, the tests fail. The settings of testcontainers apply, and its reaper removes the containers of a test
// that was killed. The variables CQRSFLOW_KAFKA_IMAGE, CQRSFLOW_POSTGRES_IMAGE and CQRSFLOW_ELASTICSEARCH_IMAGE select
// other images, which must be configured in the same way as apache/kafka, postgres and elasticsearch.
package containers

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

// Start starts one broker, PostgreSQL and one node of Elasticsearch, and returns when all of them respond. That takes
// about half a minute and 2 GB of memory. ctx limits only the start. The result's Stop removes the containers; after an
// error, none are left.
func Start(ctx context.Context) (cqrsflowtest.Servers, error) { return start(ctx, true) }

// StartWithoutElasticsearch is like [Start], for an application that has no index.
func StartWithoutElasticsearch(ctx context.Context) (cqrsflowtest.Servers, error) {
	return start(ctx, false)
}

func start(ctx context.Context, hasElasticsearch bool) (cqrsflowtest.Servers, error) {
	if _, err := dockerserver.Host(ctx); err != nil {
		return cqrsflowtest.Servers{}, err
	}

	var broker, database, search *dockerserver.Server
	var starting errgroup.Group
	run := func(server **dockerserver.Server, spec dockerserver.Spec) {
		starting.Go(func() (err error) {
			*server, err = dockerserver.Run(ctx, spec.ShortLived())
			return err
		})
	}
	run(&broker, dockerserver.Kafka())
	run(&database, dockerserver.Postgres())
	if hasElasticsearch {
		run(&search, dockerserver.Elasticsearch())
	}

	stop := func(ctx context.Context) error {
		return errors.Join(broker.Remove(ctx), database.Remove(ctx), search.Remove(ctx))
	}
	if err := starting.Wait(); err != nil {
		return cqrsflowtest.Servers{}, errors.Join(err, stop(context.WithoutCancel(ctx)))
	}

	servers := cqrsflowtest.Servers{
		Brokers:     []string{broker.HostPort},
		PostgresURL: dockerserver.PostgresURL(database.HostPort),
		Exclusive:   true,
		Stop:        stop,
	}
	if hasElasticsearch {
		servers.ElasticsearchURL = "http://" + search.HostPort
	}

	return servers, nil
}
