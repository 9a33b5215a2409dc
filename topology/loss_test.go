package topology

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	orderEvents   = "cqrsflow.order.events"
	orderCommands = "cqrsflow.order.commands"
	orderOutcomes = "cqrsflow.order.outcomes"
)

// commitBeyond commits an offset of a group beyond the end of a partition, as if the log had been truncated.
func commitBeyond(t *testing.T, adm *kadm.Client, group, topic string, partition int32, at int64) {
	t.Helper()
	var o kadm.Offsets
	o.AddOffset(topic, partition, at, -1)
	if err := adm.CommitAllOffsets(testContext(t), group, o); err != nil {
		t.Fatal(err)
	}
}

func recoveries(t *testing.T, top *Topology) Recoveries {
	t.Helper()
	a, err := ReadRecoveries(testContext(t), top.client, "")
	if err != nil {
		t.Fatal(err)
	}

	return a
}

// A truncated topic keeps its ID. Consumer offsets beyond its end reveal the loss until the log is recovered.
func TestTruncatedPartition(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order", "customer")
	adm := kadm.NewClient(client)
	if a := recoveries(t, top); a != nil {
		t.Errorf("recovered before anything was lost: %v", a)
	}

	commitBeyond(t, adm, "cqrsflow.orders.v1", orderEvents, 3, 7)
	commitBeyond(t, adm, "cqrsflow.history.v1", orderEvents, 3, 9)
	commitBeyond(t, adm, "somebody.else", orderCommands, 2, 5)
	if found, err := top.Verify(testContext(t)); err != nil || len(found) != 1 || found[0].Level != Problem ||
		found[0].Topic != orderEvents || found[0].Want != "9" || found[0].Got != "0" {
		t.Errorf("verify: %+v, %v", found, err)
	}

	if _, err := top.Check(testContext(t)); err != nil {
		t.Errorf("Check must not fail because of one lost partition: %v", err)
	}

	three := int32(3)
	lost, err := top.Recover(testContext(t))
	want := []Loss{
		{Aggregate: "order", Topic: orderEvents, Partition: &three, Group: "cqrsflow.history.v1", Committed: 9},
	}
	if diff := cmp.Diff(want, lost); diff != "" || err != nil {
		t.Errorf("%v, %s", err, diff)
	}

	a := recoveries(t, top)
	got := a.Of("order", 3)
	if len(a) != 1 || got.CurrentGeneration() == 0 || got.LostAt(orderEvents) != got.CurrentGeneration() ||
		got.LostAt(orderCommands) != 0 ||
		got.Commands != nil {
		t.Errorf("recovered: %+v", got)
	}

	id := [16]byte{1}
	if got.LogID(orderEvents, id) == id || got.LogID(orderCommands, id) != id ||
		a.Of("order", 2).LogID(orderEvents, id) != id {
		t.Error("LogID must change only for the lost partition of the events topic")
	}

	if lost, err := top.Recover(testContext(t)); err != nil || len(lost) > 0 {
		t.Errorf("second recovery: got %v, %v, want no losses", lost, err)
	}

	if found, err := top.Verify(testContext(t)); err != nil || len(found) > 0 {
		t.Errorf("verify after: got %v, %v, want no findings", found, err)
	}

	// Another offset proves another loss.
	commitBeyond(t, adm, "cqrsflow.orders.v1", orderEvents, 3, 8)
	if lost, err := top.Recover(testContext(t)); err != nil || len(lost) != 1 || lost[0].Committed != 8 {
		t.Errorf("a second loss: got %v, %v, want one loss at offset 8", lost, err)
	}

	if again := recoveries(t, top).Of("order", 3); again.CurrentGeneration() <= got.CurrentGeneration() {
		t.Errorf("the generation went from %d to %d", got.CurrentGeneration(), again.CurrentGeneration())
	}
}

func TestNamedLosses(t *testing.T) {
	_, top := appliedTopology(t, singleBroker, "order")
	for what, want := range map[string]string{
		"order":                    "write TOPIC or TOPIC/PARTITION with one of the topics cqrsflow.order.commands",
		orderEvents + "/4":         "has the partitions 0 to 3",
		orderEvents + "/x":         "has the partitions 0 to 3",
		"cqrsflow.order.snapshots": "is a cache",
	} {
		_, err := top.Recover(testContext(t), orderEvents+"/1", what)
		checkError(t, err, event.ErrConfig, want)
	}

	if a := recoveries(t, top); a != nil {
		t.Errorf("a failed recovery was recorded: %v", a)
	}

	if lost, err := top.Recover(testContext(t), orderEvents+"/1", orderOutcomes); err != nil || len(lost) != 2 {
		t.Errorf("got %v, %v, want two losses", lost, err)
	}

	a := recoveries(t, top)
	if len(a) != 4 || a.Of("order", 1).LostAt(orderEvents) == 0 || a.Of("order", 0).LostAt(orderEvents) != 0 ||
		a.Of("order", 0).LostAt(orderOutcomes) == 0 {
		t.Errorf("recovered: %v", a)
	}
}

// Each successive loss raises the generation and updates the recovery record.
func TestRecoveries(t *testing.T) {
	topics := TopicsOf("", "order")
	o := &observed{topics: map[string]observedTopic{}}
	for i, name := range topics.All() {
		o.topics[name] = observedTopic{id: [16]byte{byte(i + 1)}, partitions: 1}
	}

	ends := func(commands, events, outcomes int64) *groupOffsets {
		c := &groupOffsets{ends: kadm.ListedOffsets{}}
		for name, at := range map[string]int64{
			topics.Commands: commands,
			topics.Events:   events,
			topics.Outcomes: outcomes,
		} {
			c.ends[name] = map[int32]kadm.ListedOffset{0: {Topic: name, Offset: at}}
		}

		return c
	}
	now := time.UnixMilli(1000)
	made := func(topic string) Loss {
		return Loss{Aggregate: "order", Topic: topic, Recorded: "before", Actual: "after"}
	}
	cut := func(topic string) Loss { return Loss{Aggregate: "order", Topic: topic} }

	first := o.recoveries("order", topics, []Loss{cut(orderCommands)}, ends(40, 120, 80), nil, now)
	want := &Recovery{
		Format:     1,
		Generation: 1000,
		Lost:       map[string]int64{orderCommands: 1000},
		Commands:   &CommandsLoss{Next: 40, Events: 120, Outcomes: 80},
		Begin:      Beginning{Events: 120, Outcomes: 80},
	}
	if diff := cmp.Diff(Recoveries{"order/0": want}, first); diff != "" {
		t.Fatal(diff)
	}

	// The clock was set back, and events are truncated below the offset at which the command offsets started over.
	second := o.recoveries("order", topics, []Loss{cut(orderEvents)}, ends(60, 100, 90), first, time.UnixMilli(500)).
		Of("order", 0)
	if second.Generation != 1001 || second.LostAt(orderCommands) != 1000 || second.LostAt(orderEvents) != 1001 ||
		*second.Commands != (CommandsLoss{Next: 40, Events: 100, Outcomes: 80}) {
		t.Errorf("%+v %+v", second, second.Commands)
	}

	// The commands topic is recreated. All its commands are decided.
	third := o.recoveries("order", topics, []Loss{made(orderCommands)}, ends(5, 110, 95),
		Recoveries{"order/0": second}, now).Of("order", 0)
	if third.Generation != 1002 || *third.Commands != (CommandsLoss{Next: 0, Events: 110, Outcomes: 95}) {
		t.Errorf("%+v %+v", third, third.Commands)
	}
}

func TestClearRecoveredOffsetsKeepsGenerationsAndOtherAggregates(t *testing.T) {
	client, top := appliedTopology(t, singleBroker, "order", "order-line")
	recovered := &Recovery{Format: recoveryFormat, Generation: 7, First: 3, Commands: &CommandsLoss{Next: 5}}
	written := Recoveries{"order/0": recovered, "order-line/0": recovered}
	require.NoError(t, top.writeRecoveries(testContext(t), 1, written))

	require.NoError(t, ClearRecoveredOffsets(testContext(t), client, "", "order"))

	cleared := &Recovery{Format: recoveryFormat, Generation: 7}
	require.Equal(t, Recoveries{"order/0": cleared, "order-line/0": recovered}, recoveries(t, top))
}
