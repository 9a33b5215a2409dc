package random_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// These tests give falsified results to the laws, to show that the laws can fail.

func TestTheLawOfEffectsCanFail(t *testing.T) {
	now := time.Now()
	from, to := account("north", "a0"), account("north", "a1")
	debit := &bankv1.Debited{Ref: "r", To: "a1", Amount: 5}
	arrival := &bankv1.Credited{Ref: "r/in", Amount: 5}
	bonus := &bankv1.Credited{Ref: "r/bonus", Amount: 1}
	accepted := []call{{stream: from, event: debit, accepted: now}}
	complete := eventLog{from: {debit, bonus}, to: {arrival}}

	for name, test := range map[string]struct {
		facts facts
		log   eventLog
		want  string // empty if the law holds
	}{
		"all effects":    {facts{calls: accepted}, complete, ""},
		"a lost command": {facts{calls: accepted}, eventLog{}, "is missing"},
		"a command that a restore has undone": {
			facts{calls: accepted, undone: []period{{now.Add(-time.Second), now.Add(time.Second)}}}, eventLog{}, "",
		},
		"a refused command with effects": {
			facts{calls: []call{{stream: from, event: debit, refused: true}}}, complete, "has no cause",
		},
		"half of a transaction": {facts{calls: accepted}, eventLog{from: {debit, bonus}}, "r/in} is missing"},
		"a repeated effect": {
			facts{calls: accepted}, eventLog{from: {debit, bonus}, to: {arrival, arrival}}, "twice",
		},
		"a wrong amount": {
			facts{calls: accepted},
			eventLog{from: {debit, bonus}, to: {&bankv1.Credited{Ref: "r/in", Amount: 6}}},
			"want",
		},
		"a skipped event": {facts{calls: accepted}, eventLog{from: {debit}, to: {arrival}}, "r/bonus} is missing"},
		"a dropped dead letter": {
			facts{calls: accepted, drops: map[queue]int{{bank.Subscriber, from.String()}: 1}},
			eventLog{from: {debit}, to: {arrival}},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			assertVerdict(t, test.want, checkEffects(test.facts, test.log, period{now, now}, now))
		})
	}

	t.Run("a skipped occurrence", func(t *testing.T) {
		assertVerdict(t, "interest", checkEffects(facts{}, eventLog{}, period{now.Add(-2 * time.Minute), now}, now))
	})
}

func TestTheCheckOfTheOutboundTopicCanFail(t *testing.T) {
	log := eventLog{account("north", "a0"): []proto.Message{&bankv1.Credited{Ref: "1"}, &bankv1.Credited{Ref: "2"}}}
	for name, test := range map[string]struct {
		refs      []string
		mayRepeat bool
		want      string
	}{
		"all records":                  {[]string{"1", "2"}, false, ""},
		"a wrong order":                {[]string{"2", "1"}, false, "outbound"},
		"a repetition":                 {[]string{"1", "1", "2"}, false, "outbound"},
		"a repetition after a restore": {[]string{"1", "1", "2"}, true, ""},
		"a gap after a restore":        {[]string{"2"}, true, "outbound"},
	} {
		t.Run(name, func(t *testing.T) {
			var records []validate.Record
			for _, ref := range test.refs {
				records = append(records, validate.Record{Key: "north/a0", Value: []byte(ref)})
			}

			assertVerdict(t, test.want, checkOutbound(log, records, test.mayRepeat))
		})
	}
}

func TestTheCheckOfTheWebhooksCanFail(t *testing.T) {
	log := eventLog{account("north", "a0"): []proto.Message{&bankv1.Credited{Ref: "1"}, &bankv1.Credited{Ref: "2"}}}
	assertVerdict(t, "", checkWebhooks(log, "north/a0 1\nnorth/a0 1\nnorth/a0 2\n"))
	assertVerdict(t, "webhook", checkWebhooks(log, "north/a0 2\nnorth/a0 1\n"))
	assertVerdict(t, "webhook", checkWebhooks(log, "north/a0 1\nsouth/a0 2\n"))
}

func TestTheLawOfRowsCanFail(t *testing.T) {
	s := account("north", "a0")
	payee := person{tenant: "north", id: "p0", credit: "r"}
	named := bank.Entry{Account: "a0", Ref: "r", Amount: 5, Name: payee.name(), Release: 1}
	nameless := named
	nameless.Name = ""
	receipt := []erasure{{person: payee, completed: time.Now()}}

	for name, test := range map[string]struct {
		erasures []erasure
		rows     []bank.Entry
		want     string
	}{
		"the right row":            {nil, []bank.Entry{named}, ""},
		"a missing row":            {nil, nil, "has 0 entries"},
		"a repeated row":           {nil, slices.Repeat([]bank.Entry{named}, 2), "has 2 entries"},
		"a lost name":              {nil, []bank.Entry{nameless}, payee.name()},
		"an erased name":           {receipt, []bank.Entry{nameless}, ""},
		"a name despite a receipt": {receipt, []bank.Entry{named}, payee.name()},
	} {
		t.Run(name, func(t *testing.T) {
			m := model{
				facts:   facts{people: []person{payee}, erasures: test.erasures},
				log:     eventLog{s: {&bankv1.Credited{Ref: "r", Amount: 5}}},
				release: 1,
			}
			assertVerdict(t, test.want, m.compareEntries("the statement", test.rows, m.entries(s)))
		})
	}
}

func TestTheLawOfIsolationCanFail(t *testing.T) {
	for name, test := range map[string]struct{ body, want string }{
		"the caller's ref":      {step{tenant: 0}.ref(), ""},
		"another tenant's ref":  {step{tenant: 1}.ref(), "isolation"},
		"another tenant's name": {person{tenant: bank.Tenants[1]}.name(), "isolation"},
	} {
		t.Run(name, func(t *testing.T) {
			resp := harness.Response{Body: []byte(test.body)}
			assertVerdict(t, test.want, checkIsolation(request{tenant: bank.Tenants[0]}, resp))
		})
	}
}

// assertVerdict expects an error that contains want, or no error if want is empty.
func assertVerdict(t *testing.T, want string, err error) {
	t.Helper()
	if want == "" {
		assert.NoError(t, err)
	} else {
		assert.ErrorContains(t, err, want)
	}
}
