package personaldata

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The values of Remainder.Place for the copies of clear text.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/personal-data.md lists them.
const (
	placeCommands       = "commands"
	placeOutcomes       = "outcomes"
	placeSnapshots      = "snapshots"
	placeKeyCopies      = "key-copies"
	placeLocalStores    = "local-stores"
	placeDigests        = "command-digests"
	placeVersion        = "projection-version"
	placeSearchFiles    = "search-index-files"
	placePostgresFiles  = "postgres-files"
	placeStatistics     = "postgres-statistics"
	placeInboundRecords = "inbound-records"
	placeLostEvents     = "lost-events"
)

// backgroundDelay is added to every date. It covers the work that removes the data, such as a snapshot round or Kafka's
// log cleaner, which normally begins within minutes.
const backgroundDelay = 24 * time.Hour

// findRemainders returns the places that can still contain clear text after an erasure, apart from dead letters, keys
// and backups. logs are the names of the logs with erased streams (aggregates.Type.Log), and erasedAt is the recorded
// time of the last Forgotten event. The process must have a Kafka client, which it has in all roles but the gateway.
// The error wraps event.ErrUnavailable if Kafka or PostgreSQL cannot be reached.
func findRemainders(
	ctx context.Context, services *program.Services, logs []string, erasedAt time.Time,
) ([]Remainder, error) {
	if len(logs) == 0 {
		return nil, nil
	}

	remainders, err := findTopicRemainders(ctx, services, logs, erasedAt)
	if err != nil {
		return nil, err
	}

	remainders = append(remainders, Remainder{
		Place: placeLocalStores,
		// An unused store can be opened once more, and then be set aside as damaged.
		Until: erasedAt.Add(2*personal.UnusedStoreAge + backgroundDelay),
		Description: "The local stores of the role command lose the data within hours if they are in use, by an " +
			"owner or a follower, and are deleted otherwise. A data directory in which that role no longer runs must " +
			"be deleted by hand.",
	})

	remainders = append(remainders, Remainder{
		Place: placeDigests,
		Description: "The deduplication window has a digest of each recent command, in local stores and snapshots. A " +
			"digest reveals no data, but repeating a command's ID confirms a correct guess of the whole command. " +
			"processor.dedup_age is the length of the window.",
	})

	versions, err := findVersionRemainders(ctx, services, logs)
	if err != nil {
		return nil, err
	}

	remainders = append(remainders, versions...)
	remainders = append(remainders, Remainder{
		Place: placePostgresFiles,
		Description: "No query returns the old rows of lists and projections, but PostgreSQL keeps them in its files " +
			"until it reuses the space, and in its write-ahead log and its own backups. " +
			"VACUUM FULL rewrites the files.",
	})
	remainders = append(remainders, Remainder{
		Place: placeStatistics,
		Description: "PostgreSQL's planner statistics (pg_stats) can contain samples of old values from lists and " +
			"projections. ANALYZE replaces them, unless the table is empty. VACUUM FULL does not.",
	})
	return append(remainders, inboundRemainders(services)...), nil
}

// findRejectedRemainders returns the places that can contain the data of a subject that no stream has, because its
// commands were refused. The dates hold for commands that were sent until now. The errors are those of
// findRemainders.
func findRejectedRemainders(ctx context.Context, services *program.Services) ([]Remainder, error) {
	remainders, err := findTopicRemainders(ctx, services, nil, services.Now().UTC())
	if err != nil {
		return nil, err
	}

	return append(remainders, inboundRemainders(services)...), nil
}

// inboundRemainders returns the remainder for the stored records of inbound topics, if the program has inbounds.
func inboundRemainders(services *program.Services) []Remainder {
	if !services.Program.StoresForeignRecords() {
		return nil
	}

	return []Remainder{{
		Place: placeInboundRecords,
		Description: "Records of inbound topics that wait or are dead letters are stored unchanged until " +
			"they are processed or dropped. `cqrsflow jobs list` shows them. After a retry, erase again. " +
			"Backups that were taken in the meantime keep them.",
	}}
}

// findTopicRemainders returns one remainder each for commands and outcomes, and, if there are any logs, one each for
// their snapshots and the copies of their keys. The first two also cover all other logs with personal data, which may
// have rejected commands.
func findTopicRemainders(
	ctx context.Context, services *program.Services, logs []string, erasedAt time.Time,
) ([]Remainder, error) {
	lifetimes, err := services.Program.Topology(services.Client, services.Settings).Lifetimes(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the retention of the topics: %w", err)
	}

	if services.Local {
		for topic := range lifetimes {
			lifetimes[topic] = topology.Lifetime{
				Problem: "the embedded Kafka never deletes records; `cqrsflow dev --reset-aggregate NAME` deletes " +
					"all those of an aggregate type",
			}
		}
	}

	var commands, outcomes, snapshots []topology.Lifetime
	for _, log := range slices.Concat(logs, services.Program.PersonalLogs()) {
		topics := topology.TopicsOf(services.Settings.General.Prefix, log)
		commands = append(commands, lifetimes[topics.Commands])
		outcomes = append(outcomes, lifetimes[topics.Outcomes])
		if slices.Contains(logs, log) {
			snapshots = append(snapshots, lifetimes[topics.Snapshots])
		}
	}

	remainders := []Remainder{
		topicRemainder(placeCommands, "Commands, including rejected ones, stay in Kafka", commands, erasedAt),
		topicRemainder(placeOutcomes, "Outcomes, which can include states, stay in Kafka", outcomes, erasedAt),
	}
	if len(snapshots) > 0 {
		const statement = "Old states stay in Kafka's snapshots topics"
		remainders = append(remainders, topicRemainder(placeSnapshots, statement, snapshots, erasedAt))
	}

	if copies, exists := lifetimes[topology.KeysTopic(services.Settings.General.Prefix)]; exists && len(logs) > 0 {
		const statement = "Wrapped copies of recent keys stay in Kafka"
		remainder := topicRemainder(placeKeyCopies, statement, []topology.Lifetime{copies}, erasedAt)
		remainders = append(remainders, remainder)
	}

	return remainders, nil
}

// topicRemainder returns the remainder for the topics of one kind. statement begins the description.
func topicRemainder(place, statement string, lifetimes []topology.Lifetime, erasedAt time.Time) Remainder {
	var longest time.Duration
	var problems []string
	for _, lifetime := range lifetimes {
		longest = max(longest, lifetime.Max)
		if lifetime.Problem != "" && !slices.Contains(problems, lifetime.Problem) {
			problems = append(problems, lifetime.Problem)
		}
	}

	if len(problems) > 0 {
		return Remainder{
			Place:       place,
			Description: statement + " without a known limit: " + strings.Join(problems, "; ") + ".",
		}
	}

	return Remainder{
		Place:       place,
		Until:       erasedAt.Add(longest + backgroundDelay),
		Description: statement + " until the brokers remove them, according to the settings of the topics.",
	}
}
