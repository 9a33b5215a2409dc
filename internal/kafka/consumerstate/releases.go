package consumerstate

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

const (
	// servedPrefix and passedPrefix begin the keys of the records which say that an executable has served, and that
	// `migrate` has passed it. A name of the executable follows.
	servedPrefix = "served/"
	passedPrefix = "passed/"
	// snapshotsKey is the key of the record that asks the processors for a snapshot round.
	snapshotsKey = "snapshots"
)

// Pass is what `migrate` has recorded of an executable.
type Pass struct {
	At time.Time `json:"at"`
	// NewModels names the read models that no deployed release had filled.
	NewModels []string `json:"newModels,omitempty"`
	// UncomparedLogs names the logs whose latest states were only in local stores.
	UncomparedLogs []string `json:"uncomparedLogs,omitempty"`
}

// Releases describes the executables that the system has seen.
type Releases struct {
	// Served contains the names with which MarkServed has been called, the latest last.
	Served []string
	Passed map[string]Pass
	// Pending is the executable that `migrate` has passed last. Undeployed names the new read models of all that it has
	// passed since. Both are empty if another executable has begun to serve afterwards.
	Pending    string
	Undeployed []string
}

// Releases reads the records of MarkServed and MarkPassed.
func (t *Topic) Releases(ctx context.Context) (Releases, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	all := Releases{Passed: map[string]Pass{}}
	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, t.name)
	if err != nil {
		return all, err
	}

	span := partitionlog.Span{Topic: t.name, To: ends[t.name]}
	err = partitionlog.Read(ctx, t.client, span, nil, func(record *kgo.Record) error {
		if name, isServed := strings.CutPrefix(string(record.Key), servedPrefix); isServed {
			all.Served = append(all.Served, name)
			all.Pending, all.Undeployed = "", nil
		}

		if name, isPassed := strings.CutPrefix(string(record.Key), passedPrefix); isPassed {
			set(all.Passed, name, record.Value)
			all.Pending = name
			all.Undeployed = append(all.Undeployed, all.Passed[name].NewModels...)
		}

		return nil
	})
	return all, err
}

// MarkServed records that an executable has been allowed to serve.
func (t *Topic) MarkServed(ctx context.Context, executable string) error {
	return t.write(ctx, servedPrefix+executable, encodedNow())
}

// MarkPassed records that `migrate` has passed an executable.
func (t *Topic) MarkPassed(ctx context.Context, executable string, pass Pass) error {
	value, _ := json.Marshal(pass) // cannot fail for the current time
	return t.write(ctx, passedPrefix+executable, value)
}

// RequestSnapshots changes State.SnapshotRequest.
func (t *Topic) RequestSnapshots(ctx context.Context) error {
	return t.write(ctx, snapshotsKey, encodedNow())
}

func encodedNow() []byte {
	value, _ := json.Marshal(time.Now().UTC()) // cannot fail for the current time
	return value
}
