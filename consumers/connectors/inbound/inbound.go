// Package inbound turns the records of other teams' Kafka topics into commands.
//
// Each record has its effect once, and the records of a key are processed in order. A record that comes too early waits
// and is retried. A record that cannot be processed becomes a dead letter. Both are copied to PostgreSQL, so they
// outlive the topic's retention, and all other keys go on. The application needs no consumer loop and no inbox table.
//
// Inbound topics are read by the role "api". See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/external-topics.md#read-a-topic for a guide and for the
// limits of the guarantees.
//
// One process at a time reads a topic. It reads only committed records, and processes different keys in parallel. While
// one partition has no leader, the others wait. Records without a key are sent in the order in which they are read, but
// do not wait for a record that has failed. When the topic gets more partitions, keys move, and Kafka no longer knows
// their order. cqrsflow merges the partitions by timestamp, so the order across a move can be wrong if the timestamps
// are not the exact times of writing, if the earlier record is behind an open transaction, or if two producers disagree
// on the key's partition.
//
// The progress is stored in PostgreSQL, and copied to the consumer group <prefix>.inbound.<name>.offsets. The topic's
// owner can monitor that group, but changing its offsets does not move the inbound topic.
package inbound

import (
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// Spec specifies an inbound topic. Name, Topic, BeginAt and On are required.
type Spec struct {
	// Name identifies the consumer, such as "payments": a lower-case letter, followed by at most 40 lower-case letters,
	// digits and underscores. It must never change, because the progress and the IDs of the commands depend on it. The
	// commands are sent by the principal "service:inbound.<Name>", which a generated policy permits to send them.
	Name string
	// Topic is the full name of the topic. On real servers, cqrsflow never creates or changes it, and needs only the
	// permission Read. With the embedded Kafka, the topic is created.
	Topic string
	// BeginAt is where reading begins at the first start. A topic that is created after that start, and partitions that
	// are added later, are always read from their start. If the inbound may have read the topic before, but its
	// progress is lost, BeginAt does not apply: the inbound waits for `cqrsflow consumer seek`.
	BeginAt consumers.InitialPosition
	// On turns a record into a command. Create it with [JSON], [Protobuf], [Registered] or [Raw].
	On Handler
	// RetryOn lists the codes of the rejections that mean that a record has come too early, such as "order_not_found".
	// Such a record waits, as after consumers.Later. After another rejection, the record becomes a dead letter.
	//
	// A record also waits if a policy denies its command, or if its stream is damaged.
	RetryOn []string
	// RetryFor is how long a record may wait before it becomes a dead letter. The default is 24 hours. The pause
	// between two attempts doubles from a second to five minutes.
	RetryFor time.Duration
	// Timeout limits each call of the handler. The default is 10 seconds. After the timeout, the handler's context
	// ends. If the handler then returns the context's error, the record waits, as after consumers.Later. If the handler
	// does not return, the record becomes a dead letter.
	Timeout time.Duration
}

// The defaults of a Spec.
const (
	defaultRetryFor = 24 * time.Hour
	defaultTimeout  = 10 * time.Second
)

// Part returns the part that reads an inbound topic. A program can have several, also for the same topic. If the Spec
// is invalid, the program fails to start with an error that wraps [event.ErrConfig].
func Part(spec Spec) cqrsflow.Part {
	return program.ItemPart(program.Feature{
		Name:        "inbound",
		Describe:    describe,
		Prepare:     prepare,
		Open:        open,
		CommandLine: program.CommandLineHooks{Commands: subcommands, Doctor: doctor},
		Recovery: program.RecoveryHooks{
			Recovered: recovered,
			Backup: &program.Backup{
				Description: "the progress and the stored records of inbound topics",
				Save:        save,
				Restore:     restore,
			},
		},
	}, spec, spec.validateIn)
}
