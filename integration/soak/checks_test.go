//go:build integration || full

package soak_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// The tests in this file show that the checks of TestSoak can fail. They need no servers.

var (
	ada       = stream{"acme", "student", "ada"}
	adaWallet = stream{"acme", "wallet", "ada"}
	goCourse  = stream{"acme", "course", "go"}
	noon      = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
)

// history is a short run, written by hand.
type history struct {
	inputs
	decisions []decision
}

// The indexes of some decisions in correctHistory.
const (
	giftIndex = 2 + iota
	enrolIndex
	rejectedIndex
	withdrawIndex
	refundIndex
	paymentIndex
)

func correctHistory() *history {
	h := &history{inputs: inputs{calls: map[string]*call{}}}
	event := func(s stream, version int64, body proto.Message) recorded {
		return recorded{change: change{s, body}, version: version, time: "noon"}
	}
	enrol := command{viaAPI, "ada", ada, "enrol", &schoolv1.Enrol{Course: "go"}}
	refund := event(adaWallet, 2, &schoolv1.Credited{Amount: refundCents})
	refund.origin = "acme/student/ada/3"

	h.addCall(command{viaAPI, "admin", goCourse, "open", &schoolv1.OpenCourse{Title: "Go", Capacity: 1}}, "",
		event(goCourse, 1, &schoolv1.CourseOpened{Title: "Go", Capacity: 1}))
	h.addCall(registration(ada), "", event(ada, 1, &schoolv1.StudentRegistered{}))
	h.addDecision("gift", "", event(adaWallet, 1, &schoolv1.WalletOpened{Balance: giftCents}))
	h.addCall(enrol, "", event(ada, 2, &schoolv1.CourseJoined{Course: "go"}), event(goCourse, 2, &schoolv1.SeatTaken{}))
	h.addCall(enrol, "already_enrolled")
	h.addCall(command{viaAPI, "ada", ada, "withdraw", &schoolv1.Withdraw{Course: "go"}}, "",
		event(ada, 3, &schoolv1.CourseLeft{Course: "go"}), event(goCourse, 3, &schoolv1.SeatFreed{}))
	h.addDecision("refund", "", refund)
	h.addCall(command{viaBank, "", adaWallet, "bank payment", &schoolv1.ReceivePayment{Amount: 9}}, "",
		event(adaWallet, 3, &schoolv1.Credited{Amount: 9}))
	return h
}

func (h *history) addCall(sent command, code string, events ...recorded) {
	c := &call{command: sent, key: fmt.Sprint("k", len(h.decisions)), code: code, attempts: 1, ended: noon}
	for i := range events {
		events[i].metadata = "call=" + c.key
	}

	h.calls[c.commandID()] = c
	h.addDecision(c.commandID(), code, events...)
}

func (h *history) addDecision(commandID, code string, events ...recorded) {
	d := decision{log: boundary, commandID: commandID, code: code, time: noon, events: events}
	h.decisions = append(h.decisions, d)
}

func (h *history) callAt(i int) *call { return h.calls[h.decisions[i].commandID] }

func (h *history) repeat(i int) { h.decisions = append(h.decisions, h.decisions[i]) }

func (h *history) check() error {
	replayed, err := replayLog(h.inputs, h.decisions)
	if err != nil {
		return err
	}

	return replayed.checkComplete()
}

func (h *history) mustReplay(t *testing.T) *replay {
	replayed, err := replayLog(h.inputs, h.decisions)
	require.NoError(t, err)
	return replayed
}

func TestWrongLogsAreFound(t *testing.T) {
	require.NoError(t, correctHistory().check())

	for name, test := range map[string]struct {
		falsify func(*history)
		want    string
	}{
		"a lost event": {
			func(h *history) { h.decisions[enrolIndex].events = h.decisions[enrolIndex].events[:1] }, "got the events",
		},
		"a gap": {func(h *history) { h.decisions[enrolIndex].events[1].version++ }, "got the event"},
		"a wrong amount": {
			func(h *history) { h.decisions[giftIndex].events[0].body = &schoolv1.WalletOpened{} }, "got the event",
		},
		"lost metadata":       {func(h *history) { h.decisions[enrolIndex].events[0].metadata = "" }, "metadata"},
		"a repeated command":  {func(h *history) { h.repeat(enrolIndex) }, "decided again"},
		"a repeated payment":  {func(h *history) { h.repeat(paymentIndex) }, "decided again"},
		"a repeated reaction": {func(h *history) { h.repeat(refundIndex) }, "has happened twice"},
		"a lost payment":      {func(h *history) { h.decisions = h.decisions[:paymentIndex] }, "has the outcomes []"},
		"a lost reaction": {
			func(h *history) {
				delete(h.calls, h.decisions[paymentIndex].commandID)
				h.decisions = h.decisions[:refundIndex]
			},
			"has not caused",
		},
		"a broken rule":           {func(h *history) { h.decisions[rejectedIndex].code = "" }, "want already_enrolled"},
		"a broken policy":         {func(h *history) { h.callAt(withdrawIndex).sender = "eve" }, "want denied"},
		"a false acknowledgement": {func(h *history) { h.callAt(rejectedIndex).code = "" }, "has the outcomes"},
		"a rejected command that has events": {
			func(h *history) {
				h.callAt(withdrawIndex).code = "not_enrolled"
				h.addDecision(h.decisions[withdrawIndex].commandID, "not_enrolled")
				h.decisions = slices.Insert(h.decisions[:paymentIndex+1], enrolIndex, h.decisions[paymentIndex+1])
			},
			"was rejected, but the log has accepted it",
		},
		"a lost erasure": {func(h *history) { h.erased = []stream{ada} }, "has not been erased"},
	} {
		t.Run(name, func(t *testing.T) {
			h := correctHistory()
			test.falsify(h)
			assert.ErrorContains(t, h.check(), test.want)
		})
	}
}

func TestMissedOccurrencesAreFound(t *testing.T) {
	r := &replay{inputs: inputs{ended: time.Unix(3*60, 0)}}
	check := func(payments ...string) error {
		return r.checkWorkers(&schoolv1.Wallet{ChargedMonth: "2026-03", CardPayments: payments})
	}

	assert.NoError(t, check("grant-1", "n7", "grant-2", "grant-3"))
	assert.ErrorContains(t, check("grant-1", "grant-3"), "follows")
	assert.ErrorContains(t, check("grant-1", "grant-2"), "the last grant")
}

func TestWrongRowsAreFound(t *testing.T) {
	want := correctHistory().mustReplay(t).rows()
	require.NoError(t, checkRows(correctHistory().mustReplay(t).rows(), want))

	for name, falsify := range map[string]func(rows){
		"a wrong balance":       func(r rows) { r.lists[adaWallet].state.(*schoolv1.Wallet).Balance++ },
		"a lost name":           func(r rows) { r.lists[ada].state.(*schoolv1.Student).Name = "" },
		"a missing row":         func(r rows) { delete(r.lists, goCourse) },
		"an additional seat":    func(r rows) { r.roster[seat{goCourse, "ada"}] = seatRow{} },
		"an incomplete history": func(r rows) { r.history[ada]-- },
	} {
		t.Run(name, func(t *testing.T) {
			got := correctHistory().mustReplay(t).rows()
			falsify(got)
			assert.Error(t, checkRows(got, want))
		})
	}
}

func TestWrongOutboundRecordsAreFound(t *testing.T) {
	want := correctHistory().mustReplay(t).enrolments
	left := validate.Record{Key: "acme/ada/go"}
	joined := validate.Record{
		Key:     left.Key,
		Value:   []byte(`{"student": "ada", "course": "go"}`),
		Headers: map[string]string{"ce_time": "noon"},
	}
	require.NoError(t, checkOutbound(want, []validate.Record{joined, left}))

	for name, records := range map[string][]validate.Record{
		"a duplicate":     {joined, joined, left},
		"a lost record":   {joined},
		"the wrong order": {left, joined},
	} {
		t.Run(name, func(t *testing.T) { assert.Error(t, checkOutbound(want, records)) })
	}
}

func TestWrongBackupsAreFound(t *testing.T) {
	h := correctHistory()
	earlier := noon.Add(-time.Second)
	later := noon.Add(time.Second)
	beginning := h.decisions[:withdrawIndex]
	require.NoError(t, checkBackup(h.calls, earlier, h.decisions, beginning))

	assert.ErrorContains(t, checkBackup(h.calls, later, h.decisions, beginning), "was acknowledged before")
	assert.ErrorContains(t, checkBackup(h.calls, earlier, h.decisions, h.decisions[1:]), "the backup has")
}

func TestRemainingNamesAreFound(t *testing.T) {
	tables := map[string]string{"students": "(ada," + nameOf(ada) + ")"}
	assert.NoError(t, checkNamesAreGone(tables, []stream{ada.sibling("student", "ad")}))
	assert.ErrorIs(t, checkNamesAreGone(tables, []stream{ada}), errNameFound)
}

func TestGrowthIsFound(t *testing.T) {
	// series returns samples in which one resource has the given values. Every other sample is taken during a fault.
	series := func(name string, value func(i int) float64) (samples []sample) {
		for i := range 100 {
			values := map[string]float64{}
			for _, resource := range resources {
				values[resource.name] = 50
			}

			values[name] = value(i)
			samples = append(samples, sample{calm: i%2 == 0, values: values})
		}

		return samples
	}

	for _, resource := range resources {
		t.Run(resource.name, func(t *testing.T) {
			leak := func(i int) float64 { return 50 + resource.allowance*float64(i)/40 }
			assert.ErrorContains(t, checkFlat(series(resource.name, leak)), resource.name+": grew")
		})
	}

	t.Run("a warm-up and peaks during faults are allowed", func(t *testing.T) {
		usage := func(i int) float64 { return float64(10*min(i, 20) + i%2*10*i) }
		assert.NoError(t, checkFlat(series(goroutines, usage)))
	})
	t.Run("a resource that is not measured", func(t *testing.T) {
		assert.ErrorContains(t, checkFlat(series(openFiles, func(int) float64 { return 0 })), "not measured")
	})
}
