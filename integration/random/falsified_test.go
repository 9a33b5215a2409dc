//go:build integration || full

package random_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// These tests give falsified results to the laws, to show that the laws can fail.

func TestTheLawOfEffectsCanFail(t *testing.T) {
	now := time.Now()
	from, to := account("north", "a0"), account("north", "a1")
	debit := &bankv1.Debited{Ref: "r", To: "a1", Amount: 5}
	arrival := &bankv1.Credited{Ref: "r/in", Amount: 5}
	bonus := &bankv1.Credited{Ref: "r/bonus", Amount: 1}
	accepted := []call{{stream: from, event: debit, accepted: now}}
	dead := jobs.Job{Consumer: bank.Subscriber, Subject: jobs.Subject{Log: "bank", Stream: "north/account/a0"}}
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
		"a wrong amount": {
			facts{calls: accepted},
			eventLog{from: {debit, bonus}, to: {&bankv1.Credited{Ref: "r/in", Amount: 6}}},
			"want",
		},
		"a skipped event": {facts{calls: accepted}, eventLog{from: {debit}, to: {arrival}}, "r/bonus} is missing"},
		"an event that a seek has skipped": {
			facts{calls: accepted, skips: map[string]int{bank.Subscriber: 1}},
			eventLog{from: {debit}, to: {arrival}},
			"",
		},
		"a seek of another consumer": {
			facts{calls: accepted, skips: map[string]int{bank.Reactor: 1}},
			eventLog{from: {debit}, to: {arrival}},
			"r/bonus} is missing",
		},
		"a drop that has lost": {
			facts{calls: accepted, repairs: []repair{{jobs.Drop, dead, skipped, now}}},
			eventLog{from: {debit}, to: {arrival}},
			"r/bonus} is missing",
		},
		"a dropped dead letter": {
			facts{calls: accepted, repairs: []repair{{jobs.Drop, dead, applied, now}}},
			eventLog{from: {debit}, to: {arrival}},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			assertVerdict(t, test.want, checkEffects(test.facts, test.log, nil, period{now, now}, now))
		})
	}

	t.Run("a skipped occurrence", func(t *testing.T) {
		twoMinutes := period{now.Add(-2 * time.Minute), now}
		assertVerdict(t, "interest", checkEffects(facts{}, eventLog{}, nil, twoMinutes, now))
	})
}

func TestTheCheckOfRepetitionsCanFail(t *testing.T) {
	for _, principal := range []string{inboundPrincipal, reactorPrincipal, applicationPrincipal} {
		first := creditAt(time.Now().Add(-time.Hour), principal)
		assertVerdict(t, "", checkRepetitions([]message{first}))
		assertVerdict(t, "twice", checkRepetitions([]message{first, creditAt(time.Now(), principal)}))
	}
}

func creditAt(recorded time.Time, principal string) message {
	headers := map[string]string{"ce_recordedtime": recorded.Format(time.RFC3339Nano), "cqrs-auth": principal}
	return message{account("north", "a0"), &bankv1.Credited{Ref: "r"}, validate.Record{Headers: headers}}
}

func TestTheCheckOfDueTimesCanFail(t *testing.T) {
	due := time.Now()
	closedAt := func(effective time.Time) []message {
		headers := map[string]string{"ce_time": effective.Format(time.RFC3339Nano)}
		return []message{
			{body: &bankv1.Ordered{ClosesAt: timestamppb.New(due)}},
			{body: &bankv1.Closed{}, record: validate.Record{Headers: headers}},
		}
	}

	assertVerdict(t, "", checkDueTimes(closedAt(due)))
	assertVerdict(t, "has closed as of", checkDueTimes(closedAt(due.Add(time.Millisecond))))
}

func TestTheCheckOfWaiversCanFail(t *testing.T) {
	decided := time.Now()
	before := []message{creditAt(decided.Add(-time.Second), inboundPrincipal)}
	after := []message{creditAt(decided.Add(time.Second), inboundPrincipal)}
	f := facts{waivers: []waiver{{bank.Inbound, "r", decided}}}
	assertVerdict(t, "", checkWaivers(f, nil))
	assertVerdict(t, "settled", checkWaivers(f, before))

	f.hasResentDeposits = true
	assertVerdict(t, "", checkWaivers(f, before))
	assertVerdict(t, "settled", checkWaivers(f, after))
}

func TestTheLawOfSeeksCanFail(t *testing.T) {
	now := time.Now()
	events := []message{creditAt(now.Add(-time.Minute), ""), creditAt(now, "")}
	assertVerdict(t, "", checkRepeats(bank.Outbound, now, seekPlan{Repeats: 1}, events))
	assertVerdict(t, "repeats 2", checkRepeats(bank.Outbound, now, seekPlan{Repeats: 2}, events))
	assertVerdict(t, "", checkDirection(facts{}, bank.Outbound, seekPlan{Repeats: 1}))
	assertVerdict(t, "back", checkDirection(facts{}, bank.Reactor, seekPlan{Repeats: 1}))
}

func TestTheLawOfOutcomesCanFail(t *testing.T) {
	mine := stream{"north", "card", "c1"}
	restored := message{
		stream: mine, body: &bankv1.Issued{Holder: "ada", Number: "1"},
		record: validate.Record{Headers: map[string]string{"ce_commandoffset": "0"}},
	}
	appended := message{
		body: &bankv1.Paid{}, record: validate.Record{Headers: map[string]string{"ce_commandoffset": "1"}},
	}
	command := func(to stream, body proto.Message) message { return message{to, body, validate.Record{Offset: 1}} }
	payment := command(mine, &bankv1.Pay{})
	forged := payment
	forged.record.Headers = map[string]string{forgedHeader: "1"}

	accepted := &cqrsflowv1.Outcome{Kind: cqrsflowv1.Outcome_KIND_ACCEPTED, Events: make([]*cqrsflowv1.EventRef, 1)}
	denied := &cqrsflowv1.Outcome{Kind: cqrsflowv1.Outcome_KIND_DENIED, Code: "permission_denied"}
	uncovered := &cqrsflowv1.Outcome{Kind: cqrsflowv1.Outcome_KIND_REJECTED, Code: "insufficient_funds"}
	by := func(user string, o *cqrsflowv1.Outcome) []outcome {
		return []outcome{{Outcome: o, principal: "user:" + user, command: commandPosition{offset: 1}}}
	}

	for name, test := range map[string]struct {
		command   message
		outcomes  []outcome
		hasEvents bool
		want      string
	}{
		"the holder pays":      {payment, by("ada", accepted), true, ""},
		"a stranger is denied": {payment, by("bob", denied), false, ""},
		"a stranger pays":      {payment, by("bob", accepted), true, "permission_denied"},
		"the holder is denied": {payment, by("ada", denied), false, `want the code ""`},
		"no outcome":           {payment, nil, false, "no outcome"},
		"two outcomes":         {payment, slices.Repeat(by("ada", accepted), 2), true, "two outcomes"},
		"lost events":          {payment, by("ada", accepted), false, "has 0 events"},
		"a denial with events": {payment, by("bob", denied), true, "has 1 events"},
		"an accepted forgery":  {forged, by("ada", accepted), true, "forged"},
		"a groundless rejection": {
			command(account("north", "a0"), &bankv1.Adjust{Amount: 1}), by("admin", uncovered), false, "want the code",
		},
		"a number twice": {
			command(stream{"north", "card", "c2"}, &bankv1.Issue{Holder: "bob", Number: "1"}),
			by("bob", accepted), true, "not_unique",
		},
	} {
		t.Run(name, func(t *testing.T) {
			events := []message{restored}
			if test.hasEvents {
				events = append(events, appended)
			}

			assertVerdict(t, test.want, variant{}.checkDecisions([]message{test.command}, test.outcomes, events))
		})
	}

	t.Run("a transaction across keys", func(t *testing.T) {
		transfer := []message{command(account("north", "k1:a"), &bankv1.Transfer{To: "k2:a"})}
		events := []message{restored, appended}
		assertVerdict(t, "", variant{}.checkDecisions(transfer, by("admin", accepted), events))
		assertVerdict(t, "outside_partition_key",
			variant{isKeyed: true}.checkDecisions(transfer, by("admin", accepted), events))
	})

	t.Run("a denied repetition", func(t *testing.T) {
		event := &bankv1.Paid{Ref: "r"}
		f := facts{calls: []call{{stream: mine, event: event, refusal: "permission_denied"}}}
		assertVerdict(t, "", checkResponses(f, eventLog{}))
		assertVerdict(t, "its repetition", checkResponses(f, eventLog{mine: {event}}))
	})
}

func TestTheCheckOfBulksCanFail(t *testing.T) {
	id := "north-1" + bulkInfix + "0"
	withCode := func(code string) []outcome {
		return []outcome{{Outcome: &cqrsflowv1.Outcome{Code: code}, commandID: id}}
	}
	aborted := facts{abortedCommands: []string{id}}

	assertVerdict(t, "", checkBulkOutcomes(facts{}, withCode("insufficient_funds")))
	assertVerdict(t, "well-formed", checkBulkOutcomes(facts{}, withCode("malformed_command")))
	assertVerdict(t, "", checkBulkOutcomes(aborted, nil))
	assertVerdict(t, "was aborted", checkBulkOutcomes(aborted, withCode("insufficient_funds")))
}

func TestTheLawOfReceiptsCanFail(t *testing.T) {
	p := person{tenant: "north", id: "p0"}
	added := bank.ContactChange{At: time.Now(), Account: "a0", Version: 2, PersonID: p.id, Name: p.name()}
	for name, test := range map[string]struct {
		removed  bank.ContactChange
		isStored bool
	}{
		"a removed name":     {bank.ContactChange{Account: "a0", Version: 3, PersonID: p.id}, false},
		"an earlier removal": {bank.ContactChange{Account: "a0", Version: 1, PersonID: p.id}, true},
		"another person":     {bank.ContactChange{Account: "a0", Version: 3, PersonID: "p1"}, true},
		"another account":    {bank.ContactChange{Account: "a1", Version: 3, PersonID: p.id}, true},
	} {
		t.Run(name, func(t *testing.T) {
			_, isStored := findContact(facts{}, p, []bank.ContactChange{added, test.removed})
			assert.Equal(t, test.isStored, isStored)
		})
	}

	t.Run("pending without a reason", func(t *testing.T) {
		assertVerdict(t, "is pending", checkPending(p, receipt{Status: "pending"}))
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

			assertVerdict(t, test.want, checkOutbound(log, records, test.mayRepeat, 0))
		})
	}
}

func TestTheCheckOfTheWebhooksCanFail(t *testing.T) {
	log := eventLog{account("north", "a0"): []proto.Message{&bankv1.Credited{Ref: "1"}, &bankv1.Credited{Ref: "2"}}}
	assertVerdict(t, "", checkWebhooks(log, "north/a0 1\nnorth/a0 1\nnorth/a0 2\n", 0))
	assertVerdict(t, "webhook", checkWebhooks(log, "north/a0 2\nnorth/a0 1\n", 0))
	assertVerdict(t, "webhook", checkWebhooks(log, "north/a0 1\nsouth/a0 2\n", 0))
	assertVerdict(t, "", checkWebhooks(log, "north/a0 2\n", 1))
	assertVerdict(t, "webhook", checkWebhooks(log, "", 1))
}

func TestTheLawOfRowsCanFail(t *testing.T) {
	s := account("north", "a0")
	payee := person{tenant: "north", id: "p0", credit: "r"}
	named := bank.Entry{Account: "a0", Ref: "r", Amount: 5, Name: payee.name(), SchemaVersion: 1}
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
				facts:         facts{people: []person{payee}, erasures: test.erasures},
				log:           eventLog{s: {&bankv1.Credited{Ref: "r", Amount: 5}}},
				schemaVersion: 1,
			}
			assertVerdict(t, test.want, m.compareEntries("the statement", test.rows, m.entries(s)))
		})
	}
}

func TestOnlyAStandstillBlamesForgeries(t *testing.T) {
	forgeriesLeftAt := time.Now()
	late := forgeriesLeftAt.Add(time.Minute)
	for name, test := range map[string]struct {
		facts facts
		want  string
	}{
		"no receipt names the reactor": {facts{}, ""},
		"erasures still end":           {facts{reactorBlamedAt: late, erasureEndedAt: late.Add(-time.Second)}, ""},
		"a standstill":                 {facts{reactorBlamedAt: late}, "forged records"},
	} {
		t.Run(name, func(t *testing.T) {
			assertVerdict(t, test.want, checkErasuresAdvance(test.facts, forgeriesLeftAt))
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
