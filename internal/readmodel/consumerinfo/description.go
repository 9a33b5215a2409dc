// Package consumerinfo is all that backup, restore, recovery and erasure know of consumers (ADR 65).
//
// A consumer of any kind has a [Description]. Those whose work cannot be rebuilt from the log also implement [Effects].
// A new kind of consumer therefore needs no change in these operations, and internal/codecheck keeps them from naming a
// kind. Inbound topics read no events, so they save their state as files (program.Backup). Package
// admin has the interface for operators.
package consumerinfo

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Description describes a consumer of any kind. Only Name and Kind are required.
type Description struct {
	Name string
	Kind Kind
	// IsNameRecorded is true if releases record the name, so that a rename is detected (ADR 43).
	IsNameRecorded bool
	// Service sends the consumer's commands. A generated policy permits it to send the types in Commands.
	Service  string
	Commands []string

	// Reads contains the event types that a consumer with [Effects] handles, by log.
	Reads map[string][]string
	// BeginsAtStart is true if such a consumer also handles the events from before its first run.
	BeginsAtStart bool
	// IsTransactional is true if the consumer derives its effects from single events, and commits them with its offsets
	// and its dead letters in a Kafka transaction. A backup reads the pending work of such a consumer after its cut.
	//
	// Otherwise the consumer's handlers may do anything, such as read earlier states or send commands, and its progress
	// is in PostgreSQL. A backup reads that progress before its cut. An event would otherwise count as handled,
	// although the cut lacks the command that its handler has sent. After a switch to a copy of the log, the consumer
	// must wait while its committed offsets have topology.SubscriberState.Copied.
	IsTransactional bool
	// Targets are the logs to which a transactional consumer sends commands.
	Targets []string

	// PassesErasures is true if the consumer removes data from another system when it handles a Forgotten event.
	PassesErasures bool
	// StoresForeignRecords is true if the consumer keeps records of other systems in PostgreSQL, as clear text.
	StoresForeignRecords bool
	// Copies says where personal data can remain after an erasure because of the consumer.
	Copies Copies
	// AfterLoss is a sentence that tells the operator what a loss of events means for the consumer.
	AfterLoss string
}

// Copies is a consumer's entry in the receipt of an erasure. The zero value means that there is none.
type Copies struct {
	// Place is personaldata.Remainder.Place. Format is the description, with one %s for the Items of all consumers that
	// have this Place.
	Place, Format, Item string
}

// String returns the kind and the name, such as "outbound topic billing".
func (d Description) String() string { return d.Kind.Noun() + " " + d.Name }

// Group returns the consumer group of a consumer with [Effects].
func (d Description) Group(prefix string) string { return GroupID(prefix, d.Name, EffectVersion) }

// Wants reports whether the consumer handles events of a type in a log.
func (d Description) Wants(log, eventType string) bool {
	return slices.Contains(d.Reads[log], eventType)
}

// ReadsAny reports whether the consumer handles events in one of the logs.
func (d Description) ReadsAny(logs ...string) bool {
	return slices.ContainsFunc(logs, func(log string) bool { return len(d.Reads[log]) > 0 })
}

// Effects is a consumer of events whose work cannot be rebuilt from the log: a reactor, an outbound topic or a
// subscriber. Its methods work on the state in Kafka and PostgreSQL, so the consumer may run in any process, or
// nowhere.
type Effects interface {
	Describe() Description
	// Pending returns the events that the consumer has not finished now. In case of doubt, it includes an event.
	Pending(context.Context, System) (Pending, error)
	// PendingAt returns the work with which a restore of a backup must continue. Description.IsTransactional
	// determines whether it is called before or after the events of the cut have been copied.
	PendingAt(context.Context, System, Cut) (Pending, error)
	// Resume returns the object that restores the consumer's work. It does no I/O.
	Resume(*Progress) Resumption
}

// Cut contains each partition of a backup (see [PartitionOf]), with the offset of its first command that is not decided
// within the backup. The offsets are valid only after the events have been copied.
type Cut map[event.Position]int64

// Partitions returns the partitions, sorted by log and number.
func (c Cut) Partitions() []event.Position {
	return slices.SortedFunc(maps.Keys(c), func(a, b event.Position) int {
		return cmp.Or(strings.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition))
	})
}
