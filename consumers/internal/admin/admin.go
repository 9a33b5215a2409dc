// Package admin shows consumers to operators, and carries out their requests: it lists, pauses, moves and
// forgets consumers, retries and drops their jobs, and manages the versions of read models. Every kind of consumer
// implements the interface Consumer (ADR 65).
//
// Package httpapi offers these functions over HTTP. The command line calls that API instead of using the stores
// directly, because the running process holds the locks of embedded stores.
package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Admin manages the consumers of a system. Do not change its fields after the first call of a method. The methods are
// safe for concurrent use.
type Admin struct {
	// Prefix is the prefix of the system's topics and consumer groups.
	Prefix string
	// Logs are the names of the aggregate types and boundaries that have topics.
	Logs []string
	// Types contains these logs by name.
	Types map[string]*aggregates.Type
	// Names are the names of all consumers that the program can have.
	Names []string
	// Consumers are those of them whose state this process can read. That depends on its roles.
	Consumers []Consumer
	// Finders return the consumers that have stored state, but were removed from the program.
	Finders []func(context.Context) ([]Consumer, error)

	// Store and Queue are nil if no role of the process uses PostgreSQL.
	Store *postgres.Store
	Queue *jobqueue.Queue
	// These four fields are nil if no role uses Kafka.
	Operations *operations.Log
	Client     *kgo.Client
	Kafka      *kadm.Client
	States     *consumerstate.Topic
	// Changed is called after this process has paused or resumed a consumer.
	Changed func(context.Context)
	// Now is the application's clock.
	Now func() time.Time
	Log *slog.Logger

	lags lagCounter
}

// removed returns the consumers that have stored state, but are not in the program.
func (a *Admin) removed(ctx context.Context) (all []Consumer, err error) {
	for _, find := range a.Finders {
		found, err := find(ctx)
		if err != nil {
			return nil, err
		}

		all = append(all, found...)
	}

	return all, nil
}

// findableRemoved is like removed, but a server that fails or hangs hides only the consumers that it stores.
func (a *Admin) findableRemoved(ctx context.Context) ([]Consumer, error) {
	ctx, cancel := context.WithTimeout(ctx, ListingStepTimeout)
	defer cancel()

	found := make([][]Consumer, len(a.Finders))
	var searches errgroup.Group
	for i, find := range a.Finders {
		searches.Go(func() (err error) {
			found[i], err = find(ctx)
			return err
		})
	}

	err := searches.Wait()
	return slices.Concat(found...), err
}

// find returns the consumer with a name, and reports whether it was removed from the program. The error wraps
// event.ErrNotFound if there is no such consumer.
func (a *Admin) find(ctx context.Context, name string) (_ Consumer, isRemoved bool, err error) {
	hasName := func(c Consumer) bool { return c.Name() == name }
	if i := slices.IndexFunc(a.Consumers, hasName); i >= 0 {
		return a.Consumers[i], false, nil
	}

	if name == "" {
		return nil, false, fmt.Errorf("%w: the name of the consumer is missing", event.ErrInvalid)
	}
	if slices.Contains(a.Names, name) {
		return nil, false, fmt.Errorf("%w: this process cannot manage the consumer %s; use a process with the role api",
			event.ErrNotFound, name)
	}

	removed, err := a.removed(ctx)
	if i := slices.IndexFunc(removed, hasName); i >= 0 {
		return removed[i], true, nil
	}
	if err != nil {
		return nil, false, err
	}

	return nil, false, a.unknownConsumer(name)
}

// oneOrAll returns the consumer with a name or, if the name is empty, all consumers, including the removed ones.
func (a *Admin) oneOrAll(ctx context.Context, name string) ([]Consumer, error) {
	if name != "" {
		consumer, _, err := a.find(ctx, name)
		return []Consumer{consumer}, err
	}

	removed, err := a.removed(ctx)
	return slices.Concat(a.Consumers, removed), err
}

func (a *Admin) unknownConsumer(name string) error {
	return fmt.Errorf("%w: there is no consumer %q; the program has %s",
		event.ErrNotFound, name, strings.Join(slices.Sorted(slices.Values(a.Names)), ", "))
}

// Versioned returns the consumers whose progress is stored with package postgres.
func (a *Admin) Versioned() (stored []*Versioned) {
	for _, consumer := range a.Consumers {
		if s, ok := consumer.(*Versioned); ok {
			stored = append(stored, s)
		}
	}

	return stored
}

// ReadModel returns the projection or search index with a name. The error wraps event.ErrInvalid if the name is empty
// or belongs to another kind of consumer, and event.ErrNotFound if the process has no such consumer.
func (a *Admin) ReadModel(name string) (*Versioned, error) {
	if name == "" {
		return nil, fmt.Errorf("%w: projection is missing", event.ErrInvalid)
	}

	var names []string
	for _, consumer := range a.Consumers {
		isReadModel := consumer.Kind().IsReadModel()
		switch {
		case consumer.Name() == name && isReadModel:
			return consumer.(*Versioned), nil
		case consumer.Name() == name:
			return nil, fmt.Errorf("%w: %s is a consumer of the kind %s, not a read model: it has nothing to rebuild",
				event.ErrInvalid, name, consumer.Kind())
		case isReadModel:
			names = append(names, consumer.Name())
		}
	}

	return nil, fmt.Errorf("%w: this process has no projection %q; it has %s",
		event.ErrNotFound, name, strings.Join(names, ", "))
}

// Progress returns the sum of the checkpoints and the sum of the end offsets of the stored consumers that this process
// runs.
func (a *Admin) Progress() (done, total int64) {
	for _, stored := range a.Versioned() {
		for _, partition := range stored.Report().Partitions {
			done += partition.Next
			total += partition.Next + partition.Lag
		}
	}

	return done, total
}

// groupUnavailable reports whether err means that the state of a consumer group is not known, for example because its
// coordinator is changing. A group that does not exist is known: it has no members and no offsets.
func groupUnavailable(err error) bool {
	return err != nil && !errors.Is(err, kerr.GroupIDNotFound)
}
