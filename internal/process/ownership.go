package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// describeGroup describes a consumer group. It retries until the group has a coordinator.
func describeGroup(ctx context.Context, admin *kadm.Client, id string) (kadm.DescribedGroup, error) {
	var described kadm.DescribedGroups
	err := kafkaclient.AwaitCoordinator(ctx, func(ctx context.Context) (err error) {
		described, err = admin.DescribeGroups(ctx, id)
		return err
	})
	if err != nil {
		return kadm.DescribedGroup{}, describeGroupError(id, err)
	}

	return described[id], nil
}

func describeGroupError(id string, err error) error {
	return fmt.Errorf("%w: describe the group %s: %w", event.ErrUnavailable, id, err)
}

// CheckPrefix returns an error if another system with the same prefix is running. Two such systems would join the same
// consumer groups. Their processors would share the commands, but decide them with different policies. The read models
// of each system would receive only some of the events.
func CheckPrefix(ctx context.Context, settings *config.Settings, admin *kadm.Client, log *slog.Logger) error {
	id := topology.ProcessorGroup(settings.General.Prefix)
	group, err := describeGroup(ctx, admin, id)
	if err != nil {
		return err
	}

	if errors.Is(group.Err, kerr.GroupIDNotFound) {
		return nil
	}

	if group.Err != nil {
		log.Warn("cannot check whether another system has the same prefix", "group", id, "error", group.Err)
		return nil
	}

	for _, member := range group.Members {
		other, _ := deadmembers.Parse(member.ClientID)
		if other.System != "" && other.System != settings.General.System {
			return fmt.Errorf("%w: the prefix %s belongs to the running system %s: choose another with %s, or, if "+
				"this process is part of that system, set %s",
				event.ErrUnavailable, settings.General.Prefix, other.System, settings.Name("prefix"),
				settings.Name("system"))
		}
	}

	return nil
}

// ClaimPrefix returns an error if the topics belong to a system that has another name or shares no signing key with
// this process, whether or not that system is running. Otherwise it records the name and the keys.
func ClaimPrefix(ctx context.Context, settings *config.Settings, topic *consumerstate.Topic) error {
	return checkOwner(settings, func(claim consumerstate.Claim) (*consumerstate.State, error) {
		return topic.Claim(ctx, claim)
	})
}

// CheckOwner is like ClaimPrefix, but records nothing.
func CheckOwner(ctx context.Context, settings *config.Settings, topic *consumerstate.Topic) error {
	return checkOwner(settings, func(consumerstate.Claim) (*consumerstate.State, error) { return topic.Read(ctx) })
}

func checkOwner(settings *config.Settings, stateFor func(consumerstate.Claim) (*consumerstate.State, error)) error {
	keys, err := settings.Principals.Keyring()
	if err != nil {
		return err
	}

	var claim consumerstate.Claim
	if keys != nil {
		claim.Keys = keys.Fingerprints()
	}
	if name := settings.General.System; name != "" {
		claim.Name = []string{name}
	}

	if len(claim.Keys)+len(claim.Name) == 0 {
		return nil
	}

	owner, err := stateFor(claim)
	switch {
	case err != nil:
		return err
	case !owner.Name.Admits(claim.Name):
		return fmt.Errorf("%w: the prefix %s belongs to the system %s: give each system its own prefix with %s. If "+
			"this process is part of that system, set %s to %[3]s",
			event.ErrConfig, settings.General.Prefix, owner.Name[0], settings.Name("prefix"), settings.Name("system"))
	case !owner.Keys.Admits(claim.Keys):
		return fmt.Errorf("%w: the prefix %s belongs to a system with other keys in %s: give each system its own "+
			"prefix with %s. If this process is part of that system, give it that system's keys; if you have "+
			"replaced all of them, give the new key the ID %s",
			event.ErrConfig, settings.General.Prefix, settings.Name("principal.keys"), settings.Name("prefix"),
			signature.SuccessorID(owner.Keys[0]))
	}

	return nil
}

// ReadModels is the database with the read models.
type ReadModels interface {
	// Topics returns the IDs of the topics from which the read models were built, by the name of the log.
	Topics(context.Context) (map[string][][16]byte, error)
	// Of returns the name of a schema of the system.
	Of(suffix string) string
}

// DatabaseCheck verifies that a database belongs to the same system as a Kafka cluster.
type DatabaseCheck struct {
	Settings *config.Settings
	Client   *kgo.Client
	// TopicIDs are the recorded IDs of the topics, by name.
	TopicIDs map[string][16]byte
}

// Run returns an error if the read models in store were built from the topics of another Kafka cluster. Without this
// check, a second system with the same prefix would serve the rows of the first system. After a recovery of the log,
// the topic IDs are expected to differ.
func (c DatabaseCheck) Run(ctx context.Context, store ReadModels) error {
	sourceIDs, err := store.Topics(ctx)
	if err != nil {
		return err
	}

	prefix := c.Settings.General.Prefix
	for aggregate, ids := range sourceIDs {
		topic := topology.TopicsOf(prefix, aggregate).Events
		currentID, exists := c.TopicIDs[topic]
		if !exists || slices.Contains(ids, currentID) {
			continue
		}

		recoveries, err := topology.ReadRecoveries(ctx, c.Client, prefix)
		if err != nil {
			return err
		}

		if len(recoveries) > 0 {
			return nil
		}

		return fmt.Errorf("%w: the read models in the PostgreSQL schemas %s were made from a topic %s in another "+
			"Kafka: if they are another system's, choose another %s or %s; "+
			"if this Kafka replaces that one, run `cqrsflow recover --copied`; "+
			"if the topic was deleted, run `cqrsflow recover --lost %[3]s`",
			event.ErrConfig, store.Of("*"), topic, c.Settings.Name("prefix"), c.Settings.Name("postgres.url"))
	}

	return nil
}
