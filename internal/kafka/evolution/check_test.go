package evolution

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// program describes a release of an aggregate type by the bodies of its messages.
type program struct {
	version uint32
	state   string
	events  map[string]string
	retired []string
	// pay is the body of the command Pay; empty if the program has no such command.
	pay string
	// view is empty if clients see the state. listVersion is 0 if there is no list.
	view        string
	listVersion int
}

func firstRelease() program {
	return program{version: 1, state: `int64 balance = 1;`, events: map[string]string{"Paid": `int64 cents = 2;`}}
}

// with returns the program with another or an additional event type.
func (p program) with(eventType, body string) program {
	p.events = maps.Clone(p.events)
	p.events[eventType] = body
	return p
}

func (p program) types(t *testing.T) []*aggregates.Type {
	state := dynamicpb.NewMessage(compile(t, "message E {"+p.state+"}"))
	account := &aggregates.Type{
		Name:     "account",
		Version:  p.version,
		Retired:  p.retired,
		Events:   slices.Sorted(maps.Keys(p.events)),
		Messages: map[string]protoreflect.MessageType{},
		Funcs:    aggregates.Funcs{Initial: func() any { return state }, Viewed: state},
	}
	for name, body := range p.events {
		account.Messages[name] = dynamicpb.NewMessageType(compile(t, "message E {"+body+"}"))
	}

	if p.view != "" {
		account.Funcs.Viewed = dynamicpb.NewMessage(compile(t, "message E {"+p.view+"}"))
	}

	if p.pay != "" {
		account.Commands = append(account.Commands, aggregates.Command{Type: "Pay"})
		account.Messages["Pay"] = dynamicpb.NewMessageType(compile(t, "message E {"+p.pay+"}"))
	}

	return []*aggregates.Type{account}
}

func (p program) described(t *testing.T) Program {
	return Program{Types: p.types(t), ListVersions: map[string]int{"account": p.listVersion}}
}

// system is an empty Kafka in which the first release has started.
type system struct {
	t *testing.T
	History
	brokers []string
}

const (
	eventsTopic   = "cqrsflow.account.events"
	commandsTopic = "cqrsflow.account.commands"
)

func newSystem(t *testing.T) *system {
	s := newEmptySystem(t)
	s.requireStarts(firstRelease())
	return s
}

// newEmptySystem returns a system in which no release has started.
func newEmptySystem(t *testing.T) *system {
	t.Parallel()
	topics := kfake.SeedTopics(1, eventsTopic, commandsTopic, "cqrsflow.bank.events", topology.SchemasTopic(""))
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), topics)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	require.NoError(t, err)
	t.Cleanup(client.Close)

	return &system{t: t, History: History{Client: client}, brokers: cluster.ListenAddrs()}
}

// appendEvent commits an event of a type.
func (s *system) appendEvent(eventType string) { s.appendEventTo("", eventType) }

// appendEventTo is like appendEvent for an account in a boundary.
func (s *system) appendEventTo(boundary, eventType string) { s.appendData(boundary, eventType, nil) }

// appendData is like appendEventTo for an event with a body.
func (s *system) appendData(boundary, eventType string, data []byte) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.brokers...), kgo.TransactionalID("test"))
	require.NoError(s.t, err)
	defer client.Close()

	envelope := event.Envelope{
		Aggregate: "account", Stream: "a", Version: 1, Type: eventType, CausationID: "c",
		Time: time.Now(), RecordedTime: time.Now(), ContentType: record.Protobuf, LastOfCommand: true,
	}
	envelope.Boundary = boundary
	envelope.Data = data
	topic := topology.TopicsOf("", envelope.Address().Log()).Events
	require.NoError(s.t, client.BeginTransaction())
	require.NoError(s.t,
		client.ProduceSync(s.t.Context(), new(record.Encoder).Event(&envelope, topic)).FirstErr())
	require.NoError(s.t, client.EndTransaction(s.t.Context(), kgo.TryCommit))
}

// sendCommand publishes a command of a type.
func (s *system) sendCommand(commandType string) {
	command := wire.Command{ID: "c", Stream: "a", Type: commandType}
	r := new(record.Encoder).Command(&command, commandsTopic, 0, record.Protobuf, nil)
	require.NoError(s.t, s.Client.ProduceSync(s.t.Context(), r).FirstErr())
}

func (s *system) requireStarts(p program) (warnings []Warning) {
	s.t.Helper()
	result, err := s.Record(s.t.Context(), p.described(s.t))
	require.NoError(s.t, err)
	return result.Warnings
}

func (s *system) requireRejected(p program, want string) {
	s.t.Helper()
	_, err := s.Record(s.t.Context(), p.described(s.t))
	require.ErrorIs(s.t, err, event.ErrConfig)
	require.ErrorContains(s.t, err, want)
}

func TestHistory(t *testing.T) {
	renumbered := firstRelease().with("Paid", `int64 cents = 3;`)
	extended := firstRelease().with("Paid", `int64 cents = 2; string note = 3;`).with("Frozen", ``)

	t.Run("a rejected release is not recorded", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.requireRejected(renumbered, "cents has the number 3")
		s.requireRejected(renumbered, "cents has the number 3")
		require.Empty(t, s.requireStarts(firstRelease()))
	})

	t.Run("a rollback starts with warnings", func(t *testing.T) {
		s := newSystem(t)
		require.Empty(t, s.requireStarts(extended))
		s.appendEvent("Paid")
		s.appendEvent("Frozen")
		require.Len(t, s.requireStarts(firstRelease()), 2)
		require.Empty(t, s.requireStarts(extended))
	})

	t.Run("a new release needs every recorded event type", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(extended)
		s.appendEvent("Frozen")
		s.requireRejected(firstRelease().with("Closed", ``), "the event type Frozen is missing")
	})

	t.Run("a number is remembered after its field was removed", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.requireStarts(firstRelease().with("Paid", `reserved 2;`))
		s.requireRejected(firstRelease().with("Paid", `int64 fee = 2;`), "cents was recorded with the number 2")
	})

	t.Run("a reserved name does not permit reusing a removed number", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.requireStarts(firstRelease().with("Paid", `reserved 2; reserved "cents";`))
		s.requireRejected(firstRelease().with("Paid", `int64 fee = 2; reserved "cents";`), "fee reuses the number 2")
		s.requireStarts(firstRelease().with("Paid", `int64 cents = 2; string note = 3;`))
	})

	t.Run("a field that was renamed and then removed can be restored", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.requireStarts(firstRelease().with("Paid", `int64 amount = 2; reserved "cents";`))
		s.requireStarts(firstRelease().with("Paid", `reserved 2; reserved "cents";`))
		s.requireStarts(firstRelease().with("Paid", `int64 amount = 2; string note = 3; reserved "cents";`))
	})

	t.Run("a type without events can change", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Other")
		s.requireStarts(renumbered)
		s.appendEvent("Paid")
		s.requireStarts(renumbered)
		s.requireRejected(firstRelease(), "cents has the number 2")
	})

	t.Run("a type without events cannot change beside a running writer", func(t *testing.T) {
		s := newSystem(t)
		s.Writing = func(context.Context) (bool, error) { return true, nil }
		s.requireRejected(renumbered, "running processes")
	})

	t.Run("a changed state needs a new version", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		changed := firstRelease()
		changed.state = `int64 total = 1;`
		s.requireRejected(changed, "raise decider.Version")
		changed.version = 2
		require.Empty(t, s.requireStarts(changed))

		warnings := s.requireStarts(firstRelease())
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0].Detail, "expected after a rollback")
	})

	t.Run("a retired event type needs a new version", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		changed := firstRelease()
		changed.retired = []string{"Paid"}
		s.requireRejected(changed, "raise decider.Version")
		changed.version = 2
		s.requireStarts(changed)
	})
}

func TestListVersions(t *testing.T) {
	withView := func(field string, listVersion int) program {
		p := firstRelease()
		p.view = "int64 " + field + " = 1;"
		p.listVersion = listVersion
		return p
	}
	newSystemWithList := func(t *testing.T) *system {
		s := newEmptySystem(t)
		s.requireStarts(withView("balance", 1))
		s.appendEvent("Paid")
		return s
	}

	t.Run("a changed view needs a new version of the list", func(t *testing.T) {
		s := newSystemWithList(t)
		s.requireRejected(withView("total", 1), "raise cqrsflow.ListVersion")
		require.Empty(t, s.requireStarts(withView("total", 2)))
	})

	t.Run("a new version of the aggregate also permits a changed view", func(t *testing.T) {
		s := newSystemWithList(t)
		s.requireStarts(withView("total", 2))
		changed := withView("sum", 1)
		changed.version = 2
		require.Empty(t, s.requireStarts(changed))
	})

	t.Run("a new version of the list does not permit a changed state", func(t *testing.T) {
		changed := withView("balance", 2)
		changed.state = `int64 total = 1;`
		newSystemWithList(t).requireRejected(changed, "raise decider.Version")
	})

	t.Run("without a list, a changed view needs no version", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		require.Empty(t, s.requireStarts(withView("total", 0)))
	})

	t.Run("a rollback warns, and its version cannot be used for another view", func(t *testing.T) {
		s := newSystemWithList(t)
		s.requireStarts(withView("total", 2))
		warnings := s.requireStarts(withView("balance", 1))
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0].Detail, "cqrsflow.ListVersion 1, but a release with 2")
		require.NotContains(t, warnings[0].Detail, "migrate", "the check cannot know whether the list needs it")
		s.requireRejected(withView("sum", 2), "raise cqrsflow.ListVersion")
	})
}

func TestCommandSchemas(t *testing.T) {
	withPay := func(body string) program {
		p := firstRelease()
		p.pay = body
		return p
	}
	original := withPay(`int64 cents = 1; int64 fee = 2;`)
	swapped := withPay(`int64 cents = 2; int64 fee = 1;`)

	t.Run("a command in the topic must not be misread", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(original)
		s.sendCommand("Pay")
		s.requireRejected(swapped, "cents has the number 2")
	})

	t.Run("a command cannot change beside a running processor", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(original)
		s.Writing = func(context.Context) (bool, error) { return true, nil }
		s.requireRejected(swapped, "running processes")
	})

	t.Run("an unused command can change", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(original)
		s.appendEvent("Paid")
		s.sendCommand("Other")
		s.requireStarts(swapped)
		s.sendCommand("Pay")
		s.requireStarts(swapped)
		s.requireRejected(original, "cents has the number 1")
	})

	t.Run("compatible changes and rollbacks start", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(original)
		s.sendCommand("Pay")
		s.requireStarts(withPay(`int64 amount = 1; string note = 3; reserved "cents"; reserved 2;`))
		s.requireStarts(original)
	})

	t.Run("a command can be removed", func(t *testing.T) {
		s := newSystem(t)
		s.requireStarts(original)
		s.sendCommand("Pay")
		require.Empty(t, s.requireStarts(firstRelease().with("Frozen", ``)))
	})
}
