package backup

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Result is the result of Recover and RecoverCopy.
type Result struct {
	// Lost are the topics and partitions that have lost records.
	Lost []topology.Loss `json:"lost"`
	// Emptied are the versions of read models that will be rebuilt, such as "orders version 1".
	Emptied []string `json:"emptied"`
	// Notes are sentences about the events that consumers skip, repeat or wait for.
	Notes []string `json:"notes,omitempty"`
}

// Recover lets the roles continue with the remaining log after it has lost data. knownLosses names further topics or
// partitions, as TOPIC[/PARTITION], whose loss cannot be detected in Kafka. See topology.Topology.Recover.
func Recover(
	ctx context.Context,
	settings *config.Settings,
	prog *program.Program,
	client *kgo.Client,
	knownLosses ...string,
) (*Result, error) {
	survey, err := begin(ctx, program.BackupSystem{Program: prog, Settings: settings, Client: client})
	if err != nil {
		return nil, err
	}

	result := &Result{Emptied: []string{}}
	topics := prog.Topology(client, settings)
	topics.CheckLosses = func(ctx context.Context, losses []topology.Loss) error {
		if err := survey.refuseTorn(ctx, losses); err != nil {
			return err
		}

		return survey.record(ctx, "the log was recovered after it had lost records")
	}
	result.Lost, err = topics.Recover(ctx, knownLosses...)
	if err != nil {
		return result, err
	}
	if len(result.Lost) == 0 {
		return result, survey.recoverOperations(ctx, result)
	}

	if result.Notes, err = survey.report(ctx, result.Lost); err != nil {
		return result, fmt.Errorf("%w; start no role yet, and repeat the command with --lost for each loss", err)
	}

	return result, nil
}

// pauseConsumers pauses all consumers with effects.
func (s *survey) pauseConsumers(ctx context.Context, loss string) error {
	names := s.Program.NamesWithEffects()
	if len(names) == 0 {
		return nil
	}

	if err := s.Program.Topology(s.Client, s.Settings).EnsureConsumersTopic(ctx); err != nil {
		return err
	}

	options, err := s.Settings.Kafka.Options()
	if err != nil {
		return err
	}

	return consumerstate.New(s.Client, options, s.Settings.General.Prefix).PauseAfterLoss(ctx, names, loss)
}

// NeedsPostgres reports whether a feature of the program has to adapt its state in PostgreSQL to a recovery.
func NeedsPostgres(prog *program.Program) bool {
	return slices.ContainsFunc(prog.Features, func(f *program.Feature) bool { return f.Recovery.Recovered != nil })
}

// begin checks that a recovery is possible, and notes the positions of the consumers before it.
func begin(ctx context.Context, system program.BackupSystem) (*survey, error) {
	action := jobs.Action{Verb: verb, Author: jobs.AuthorOf(ctx)}
	if err := action.Check(); err != nil {
		return nil, err
	}

	if NeedsPostgres(system.Program) {
		const purpose = "a recovery with personal data"
		if err := system.Settings.RequireKeys(purpose, "postgres.url"); err != nil {
			return nil, err
		}
	}

	if err := system.Program.Topology(system.Client, system.Settings).CheckIdle(ctx); err != nil {
		return nil, err
	}

	return newSurvey(ctx, system)
}

// RecoverCopy prepares logs that a mirror has copied, so that all other data is rebuilt from them. See
// topology.Topology.RecoverCopy. No role may be running. A database is changed only if it is configured in the
// settings.
//
// RecoverCopy empties the read models before it marks the topics as recovered. If emptying fails, the roles therefore
// still fail to start.
func RecoverCopy(
	ctx context.Context,
	settings *config.Settings,
	prog *program.Program,
	client *kgo.Client,
	log *slog.Logger,
) (*Result, error) {
	survey, err := begin(ctx, program.BackupSystem{Program: prog, Settings: settings, Client: client})
	if err != nil {
		return nil, err
	}

	result := &Result{Emptied: []string{}}
	if settings.Has("postgres.url") {
		if result.Emptied, err = EmptyReadModels(ctx, settings, prog, log); err != nil {
			return nil, err
		}
	}

	if err := survey.record(ctx, "the system has switched to a copy of its log"); err != nil {
		return nil, err
	}

	if result.Lost, err = prog.Topology(client, settings).RecoverCopy(ctx); err != nil {
		return result, err
	}

	survey.loss.Copied = true
	if err = survey.holdSubscribers(ctx); err == nil {
		result.Notes, err = survey.report(ctx, result.Lost)
	}
	if err != nil {
		return result, fmt.Errorf("%w; start no role yet, and repeat the command", err)
	}

	return result, nil
}

// EmptyReadModels empties all versions of all read models in PostgreSQL, and returns their names. It keeps the keys of
// users, which are not built from the log.
func EmptyReadModels(
	ctx context.Context,
	settings *config.Settings,
	prog *program.Program,
	log *slog.Logger,
) ([]string, error) {
	consumers := slices.DeleteFunc(prog.Consumers(settings), func(c consumerserver.Definition) bool {
		return c.Off || !c.Kind.IsReadModel()
	})
	store, err := consumerserver.OpenMigratedStore(ctx, settings, log, consumerserver.ModelsOf(consumers)...)
	if err != nil {
		return nil, err
	}
	defer store.Close()

	var emptied []string
	for _, consumer := range consumers {
		versionStore, err := store.Versions(consumer.Model)
		if err != nil {
			return nil, err
		}

		versions, err := versionStore.Versions(ctx)
		if err != nil {
			return nil, err
		}

		for _, version := range versions {
			if err := store.Reset(ctx, consumer.Model, version.Number); err != nil {
				return nil, err
			}

			emptied = append(emptied, fmt.Sprintf("%s version %d", consumer.Model.Name(), version.Number))
		}
	}

	return emptied, nil
}
