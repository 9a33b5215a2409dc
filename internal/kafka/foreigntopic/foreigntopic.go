// Package foreigntopic inspects foreign topics, which are topics that cqrsflow reads or writes but does not own. On
// real servers, cqrsflow never creates or changes such a topic.
package foreigntopic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Access is the operation for which a topic is used.
type Access kmsg.ACLOperation

// The kinds of access.
const (
	Read  = Access(kmsg.ACLOperationRead)
	Write = Access(kmsg.ACLOperationWrite)
)

// Topic describes a foreign topic.
type Topic struct {
	// ID changes when the topic is deleted and created again.
	ID [16]byte
	// Partitions is the number of partitions. The topic's owner can raise it at any time.
	Partitions int32
	// Unreadable is true if the Kafka user lacks the permission Read, which a writer does not need. It decides
	// how a writer ends hanging transactions, so the writer starts a new session when the value changes.
	Unreadable bool
}

// ErrMissing is wrapped by the error of Describe if the topic does not exist.
var ErrMissing = errors.New("does not exist")

// validName matches the names that Kafka accepts for topics, except that Kafka also rejects "." and "..".
var validName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// CheckName returns an error that wraps event.ErrConfig if Kafka does not accept name for a topic.
func CheckName(name string) error {
	if !validName.MatchString(name) || name == "." || name == ".." {
		return fmt.Errorf("%w: %q is not the name of a topic: use 1 to 249 letters, digits, dots, dashes and "+
			"underscores", event.ErrConfig, name)
	}

	return nil
}

// Describe requests the current metadata of a topic, and never creates the topic. If the topic does not exist or the
// Kafka user lacks the access, the error wraps event.ErrConfig and says what to ask for. Other errors wrap
// event.ErrUnavailable.
func Describe(ctx context.Context, client *kgo.Client, name string, access Access) (Topic, error) {
	topic, _, err := DescribeWithLeaders(ctx, client, name, access)
	return topic, err
}

// DescribeWithLeaders is like Describe. It also returns the leader of each partition.
func DescribeWithLeaders(ctx context.Context, client *kgo.Client, name string, access Access) (Topic, []Leader, error) {
	resp, err := kafkaclient.DescribeTopics(ctx, client, name)
	if err == nil && len(resp.Topics) != 1 {
		err = errors.New("the response does not contain it")
	}
	if err != nil {
		return Topic{}, nil, fmt.Errorf("%w: describe the topic %s: %w", event.ErrUnavailable, name, err)
	}

	topic := resp.Topics[0]
	denied := func(access Access) bool { return kafkaclient.LacksAll(topic.AuthorizedOperations, 1<<access) }
	switch err := kerr.ErrorForCode(topic.ErrorCode); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return Topic{}, nil, fmt.Errorf(
			"%w: the topic %s %w; check its name, or ask its owner to create it", event.ErrConfig, name, ErrMissing)
	case errors.Is(err, kerr.TopicAuthorizationFailed), err == nil && denied(access):
		return Topic{}, nil, missingACL(name, access)
	case err != nil:
		return Topic{}, nil, fmt.Errorf("%w: describe the topic %s: %w", event.ErrUnavailable, name, err)
	}

	slices.SortFunc(topic.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	described := Topic{ID: topic.TopicID, Partitions: int32(len(topic.Partitions)), Unreadable: denied(Read)}
	var leaders []Leader
	for _, partition := range topic.Partitions {
		leaders = append(leaders, Leader{ID: partition.Leader, Epoch: partition.LeaderEpoch})
	}

	return described, leaders, nil
}

func missingACL(name string, access Access) error {
	operation := "Read"
	if access == Write {
		operation = "Write"
	}

	return fmt.Errorf("%w: this Kafka user lacks the permission %s on the topic %s; ask for: kafka-acls.sh --add "+
		"--allow-principal User:NAME --operation %s --topic %s", event.ErrConfig, operation, name, operation, name)
}

// CreateForDevelopment creates a topic with one replica, unless it exists. Call it only for the embedded Kafka, which
// has no other team that could create the topic. Errors wrap event.ErrUnavailable.
func CreateForDevelopment(ctx context.Context, client *kgo.Client, name string, partitions int32) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, name)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("%w: create the topic %s: %w", event.ErrUnavailable, name, err)
	}

	return nil
}

// IsReserved reports whether a topic is an internal topic of Kafka, or whether the system with this prefix uses it or
// would use it for a further aggregate type.
func IsReserved(prefix, topic string) bool {
	aggregate, _, _ := strings.Cut(strings.TrimPrefix(topic, prefix+"."), ".")
	own := append(topology.TopicsOf(prefix, aggregate).All(),
		topology.RecoveriesTopic(prefix), topology.SchemasTopic(prefix), topology.KeysTopic(prefix),
		topology.ConsumersTopic(prefix), topology.OperationsTopic(prefix))
	return slices.Contains(own, topic) || strings.HasPrefix(topic, "__")
}
