package consumerstate

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
)

// storesPrefix begins the key of a storesReport. The name of the process follows it.
const storesPrefix = "stores/"

const (
	// storesCheckInterval is how often a process checks whether it has to write a report.
	storesCheckInterval = 2 * time.Second
	// storesReportInterval is how often the report is repeated while a store is cold, or after a failed write.
	storesReportInterval = 10 * time.Second
)

// ColdStore is a followed local store that has not caught up with the log.
type ColdStore struct {
	Aggregate string `json:"aggregate"`
	Partition int32  `json:"partition"`
	// Lag is the number of records in the events topic that have not been read yet.
	Lag int64 `json:"lag"`
	// Failing is true if the last attempt to update the store has failed.
	Failing bool `json:"failing,omitempty"`
}

// storesReport describes the stores of a process that follows all partitions. It lists only the cold stores. So a
// healthy process writes nothing, and the topic, which every process reads at its start, stays small.
type storesReport struct {
	Nonce string      `json:"nonce"`
	Seen  time.Time   `json:"seen"`
	Cold  []ColdStore `json:"cold,omitempty"`
}

// Followers returns the processes that follow all partitions, by name, each with its cold stores. members are the
// nonces of the processes in the group of the command processors. Any other process counts only while it reports the
// progress of its warm-up.
func (s *State) Followers(members []string) map[string][]ColdStore {
	followers := map[string][]ColdStore{}
	for name, report := range s.stores {
		isWarmingUp := len(report.Cold) > 0 && time.Since(report.Seen) <= ProblemLifetime
		if isWarmingUp || slices.Contains(members, report.Nonce) {
			followers[name] = report.Cold
		}
	}

	return followers
}

// ReportStores publishes the cold stores of a process until ctx ends. It logs errors, and tries again.
func (t *Topic) ReportStores(ctx context.Context, self deadmembers.Process, log *slog.Logger, cold func() []ColdStore) {
	var last storesReport
	var lastErr error
	for backoff.Sleep(ctx, storesCheckInterval) == nil {
		report := storesReport{Nonce: self.Nonce, Seen: time.Now().UTC(), Cold: cold()}
		hasChanged := last.Seen.IsZero() || len(report.Cold) != len(last.Cold)
		needsRepetition := len(report.Cold) > 0 || lastErr != nil
		isRepetitionDue := needsRepetition && report.Seen.Sub(last.Seen) >= storesReportInterval
		if !hasChanged && !isRepetitionDue {
			continue
		}

		value, _ := json.Marshal(report) // cannot fail for the current time
		err := t.write(ctx, storesPrefix+self.Instance, value)
		if err != nil && lastErr == nil && ctx.Err() == nil {
			log.Warn("the status of the pipeline cannot show the local stores of this process", "error", err)
		}

		last = report
		lastErr = err
	}
}
