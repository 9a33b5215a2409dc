// Package results defines the measurements of the comparison, and the file that stores them as JSON Lines.
package results

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// The values of Result.Program.
const (
	Cqrsflow     = "cqrsflow"
	KafkaStreams = "kafka-streams"
	Watermill    = "watermill"
	Sarama       = "sarama"
	// Table is a table of events in PostgreSQL. It takes part only in the part PartTable.
	Table = "table"
	// These take part only in PartQueries, in which Cqrsflow has a gateway. Handler is written by hand.
	WithoutGateway = "cqrsflow-api"
	Handler        = "handler"
	// These take part only in PartSums, in which Cqrsflow has a table. Projection runs a statement for each event.
	// PresummedStreams sums the events of each partition before it repartitions them.
	Projection       = "cqrsflow-sql"
	PresummedStreams = "kafka-streams-presummed"
)

// The values of Result.Part.
const (
	PartBacklog = "backlog"
	PartLatency = "latency"
	PartKills   = "kills"
	PartQueries = "queries"
	PartTable   = "table"
	PartSums    = "sums"
)

// The values of Result.Case for a backlog.
const (
	// PromptPayments follow their orders so closely that most rows are written once.
	PromptPayments = "prompt"
	// LatePayments follow their orders so late that each row is written twice.
	LatePayments = "late"
	// In these backlogs, the IDs of the orders are random UUIDs, so each row goes to another page of an index.
	PromptPaymentsWithUUIDs = "prompt-uuid"
	LatePaymentsWithUUIDs   = "late-uuid"
)

// Backlogs returns the kinds of backlog, in the order in which they are measured and shown.
func Backlogs() []string {
	return []string{PromptPayments, LatePayments, PromptPaymentsWithUUIDs, LatePaymentsWithUUIDs}
}

// Figure identifies what was measured. The rounds of a figure are combined.
type Figure struct {
	Part string `json:"part"`
	// Case is the kind of backlog, the commands per second, the name of a query, the load of HTTP clients, or the
	// number of sums.
	Case    string `json:"case,omitempty"`
	Program string `json:"program"`
	Brokers int    `json:"brokers"`
}

// Result is one measurement. Only the fields of its part are set.
type Result struct {
	Figure
	// Run is the time at which the command was started.
	Run time.Time `json:"run"`
	// Commit describes the source that was measured.
	Commit string `json:"commit"`
	// Environment describes the machine and the servers.
	Environment string `json:"environment"`
	// Flags are the settings that were added to those of the program.
	Flags []string `json:"flags,omitempty"`
	// WarmUp is the load that preceded the measurement.
	WarmUp WarmUp `json:"warmUp,omitzero"`

	// Commands is the size of a backlog, and Rate the commands per second with which it was processed. For a query,
	// Rate and CPU count responses. For sums, they count events.
	Commands int     `json:"commands,omitempty"`
	Rate     float64 `json:"rate,omitempty"`
	// CPU is the CPU time per command in µs, by process and server.
	CPU map[string]float64 `json:"cpuUs,omitempty"`
	// SnapshotSeconds is how long cqrsflow went on writing snapshots after the last row of a backlog. Rate and CPU do
	// not include that work.
	SnapshotSeconds float64 `json:"snapshotSeconds,omitempty"`
	// Indexes is the number of indexes of the list and the history during a backlog.
	Indexes int `json:"indexes,omitempty"`

	// IsBehind reports that the program could not keep up with the rate. There are no Latencies then.
	IsBehind bool `json:"behind,omitempty"`
	// Latencies are the times from publishing a command until its row was readable, in ms.
	Latencies []float64 `json:"latenciesMs,omitempty"`

	// Events is the state of the events topic after the kills.
	Events Events `json:"events,omitzero"`

	// Ratio is the rate of a query, divided by that of a handler that was written by hand.
	Ratio float64 `json:"ratio,omitempty"`

	// Median is the time from an HTTP command until its row was read, in ms.
	Median float64 `json:"medianMs,omitempty"`
}

// WarmUp describes how long the just-in-time compilers were given.
type WarmUp struct {
	Seconds float64 `json:"seconds"`
	// Compilers is the share of one core that the compilers of the busiest JVM used at the end.
	Compilers float64 `json:"compilers"`
	// HitLimit reports that the compilers were not yet quiet when the time was up.
	HitLimit bool `json:"hitLimit"`
}

// Events compares the committed records of an events topic with the events that the commands must produce.
type Events struct {
	// Expected is the number of commands that must be accepted.
	Expected int `json:"expected"`
	// Lost counts those commands that have no event.
	Lost int `json:"lost"`
	// Repeated counts the additional, identical copies of events.
	Repeated int `json:"repeated"`
	// Wrong counts events with a wrong version, events of commands that must be rejected, and copies that differ.
	Wrong int `json:"wrong"`
}

// Append adds a result to a file, which it creates if necessary.
func Append(path string, result Result) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}

	return errors.Join(json.NewEncoder(file).Encode(result), file.Close())
}

// Write replaces a file with the results.
func Write(path string, all []Result) error {
	var text bytes.Buffer
	for _, result := range all {
		if err := json.NewEncoder(&text).Encode(result); err != nil {
			return err
		}
	}

	return os.WriteFile(path, text.Bytes(), 0o644)
}

// Read returns the results of a file in the order of their measurement. For each figure, it returns only the rounds of
// the last run that has measured it, so that a new run replaces older figures.
func Read(path string) ([]Result, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	var all []Result
	lastRun := map[Figure]time.Time{}
	for decoder := json.NewDecoder(file); ; {
		var result Result
		err := decoder.Decode(&result)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s: result %d: %w", path, len(all)+1, err)
		}

		all = append(all, result)
		lastRun[result.Figure] = result.Run
	}

	return slices.DeleteFunc(all, func(r Result) bool { return !r.Run.Equal(lastRun[r.Figure]) }), nil
}
