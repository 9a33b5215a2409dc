package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Kafka has no read-only topics, and ACLs are optional. So a topic is closed by a size limit that no command meets. A
// late sender gets MESSAGE_TOO_LARGE.
const (
	maxMessageBytes = "max.message.bytes"
	// closedMessageBytes admits the marker that ends a transaction, whose batch has 78 bytes. A transaction that a
	// killed process has left open could otherwise never end.
	closedMessageBytes = "80"
)

func (t observedTopic) isClosed() bool { return t.settings[maxMessageBytes] == closedMessageBytes }

// DescribeClosed returns the message for operators about a topic that [Topology.CloseCommands] has closed.
func DescribeClosed(topic string) string {
	return fmt.Sprintf("topic %s accepts no commands, because `cqrsflow backup --final` has closed it for a "+
		"migration: use the new prefix or cluster; to continue with this one, run "+
		"`cqrsflow topology apply --reopen`", topic)
}

// CloseCommands makes Kafka reject all further records for the commands topics, with the error MESSAGE_TOO_LARGE. After
// a migration, Kafka would otherwise acknowledge commands that no process decides. CloseCommands can be repeated. Only
// OpenCommands opens the topics again, because Apply also runs in every deployment.
//
// The error wraps event.ErrConfig if a role is running or if Kafka rejects the change, and event.ErrUnavailable if
// Kafka does not respond. Some topics may be closed after an error.
func (t *Topology) CloseCommands(ctx context.Context) error {
	if t.err != nil {
		return t.err
	}

	if err := t.CheckIdle(ctx); err != nil {
		return err
	}

	limit := kadm.AlterConfig{Op: kadm.SetConfig, Name: maxMessageBytes, Value: new(closedMessageBytes)}
	for _, aggregate := range t.aggregates {
		topic := TopicsOf(t.cfg.Prefix, aggregate).Commands
		if err := t.alterSetting(ctx, topic, limit); err != nil {
			return t.wrapError("close topic "+topic+" by setting "+maxMessageBytes, err)
		}

		if err := t.awaitClosed(ctx, topic, true); err != nil {
			return err
		}
	}

	return nil
}

// OpenCommands reverses CloseCommands, and leaves the topics with the brokers' default for max.message.bytes. It
// returns the topics that were closed. The errors are those of CloseCommands, but roles may be running.
func (t *Topology) OpenCommands(ctx context.Context) (opened []string, err error) {
	topics := map[string]observedTopic{}
	for _, aggregate := range t.aggregates {
		topics[TopicsOf(t.cfg.Prefix, aggregate).Commands] = observedTopic{}
	}

	if err := t.loadSettings(ctx, topics); err != nil {
		return nil, t.wrapError("describe the commands topics", err)
	}

	reset := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: maxMessageBytes}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if !topics[topic].isClosed() {
			continue
		}

		if err := t.alterSetting(ctx, topic, reset); err != nil {
			return opened, t.wrapError("open topic "+topic, err)
		}

		if err := t.awaitClosed(ctx, topic, false); err != nil {
			return opened, err
		}

		opened = append(opened, topic)
	}

	return opened, nil
}

// awaitClosed waits until Kafka reports a topic as closed, or as open. Brokers apply settings asynchronously.
func (t *Topology) awaitClosed(ctx context.Context, topic string, wantClosed bool) error {
	deadline := time.Now().Add(stallTimeout)
	for {
		topics := map[string]observedTopic{topic: {}}
		if err := t.loadSettings(ctx, topics); err != nil {
			return t.wrapError("describe topic "+topic, err)
		}

		if topics[topic].isClosed() == wantClosed {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: the brokers have not applied the change of %s to topic %s after %v",
				event.ErrUnavailable, maxMessageBytes, topic, stallTimeout)
		}

		if err := backoff.Sleep(ctx, leaderPollInterval); err != nil {
			return fmt.Errorf("wait for the settings of topic %s: %w", topic, err)
		}
	}
}
