//go:build integration || full

package random_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// experimentPath names the experiment. The variants of the accounts depend on its ID, and with this ID both occur.
const experimentPath = "/v1/experiments/fees"

// startExperiment starts an experiment on the accounts, and waits until each process knows it. It is not a step,
// because a process that has not read the start yet may still decide with the default variant.
func (r *run) startExperiment() {
	post := func(verb, body string) {
		url := r.processes[0].api + experimentPath + "/" + verb
		resp, err := r.askAsOperator(http.MethodPost, url, body)
		require.NoError(r.t, requireOK(url, resp, err))
	}
	post("define", fmt.Sprintf(`{"plan": {
		"hypothesis": "The variants do not differ.", "aggregate": "account", "unit": "stream",
		"control": %q, "candidate": %q,
		"primary": {"name": "credits", "kind": "mean", "event": "bank.v1.Credited", "field": "amount"}
	}}`, bank.Control, bank.Candidate))
	post("start", "{}")

	for _, p := range r.processes {
		poll.Eventually(r.t, harness.Timeout, p.name+" knows the experiment", func() error {
			var shown struct{ Assigned bool }
			if err := r.get(p.api+experimentPath+"/assignment?unit=any", &shown); err != nil || shown.Assigned {
				return err
			}

			return fmt.Errorf("%s assigns no variant", p.name)
		})
	}
}

// mayVariantHaveFailed reports whether the default variant may have decided in place of the candidate. A defect can end
// between the two decisions, and a freeze can make a decision exceed its time limit.
func (r *run) mayVariantHaveFailed(f facts) bool {
	for _, log := range r.logs() {
		if strings.Contains(log, "a variant does not return") {
			return true
		}
	}

	return f.performedAny("defect")
}

// checkVariants requires that all events of a stream record the assignment that the stream has got first.
func checkVariants(events []message, mayHaveFailed bool) error {
	kept := map[stream]string{}
	for _, e := range events {
		got := e.record.Headers["cqrs-variant"]
		want, isAssigned := kept[e.stream]
		switch {
		case !isAssigned:
			// A payee without a variant follows the payer for one transfer, and its event has the payer's unit.
			if strings.HasSuffix(got, "@"+e.stream.tenant+"/"+e.stream.id) {
				kept[e.stream] = got
			}
		case got == "" && mayHaveFailed:
		case got != want:
			return lawVariants.violated("version %s of %v has the assignment %q, want %q",
				e.record.Headers["ce_streamversion"], e.stream, got, want)
		}
	}

	return nil
}

func TestTheLawOfVariantsCanFail(t *testing.T) {
	const own, otherVariant, payers = "e=control@north/a0", "e=candidate@north/a0", "e=candidate@north/a1"
	for name, test := range map[string]struct {
		assignments   []string
		mayHaveFailed bool
		want          string // empty if the law holds
	}{
		"a kept variant":                  {[]string{"", payers, own, own}, false, ""},
		"a lost variant":                  {[]string{own, ""}, false, `the assignment ""`},
		"the variant of the payer":        {[]string{own, payers}, false, payers},
		"a failed variant":                {[]string{own, "", own}, true, ""},
		"another variant after a failure": {[]string{own, "", otherVariant}, true, otherVariant},
	} {
		t.Run(name, func(t *testing.T) {
			var events []message
			for _, assignment := range test.assignments {
				record := validate.Record{Headers: map[string]string{"cqrs-variant": assignment}}
				events = append(events, message{stream: account("north", "a0"), record: record})
			}

			assertVerdict(t, test.want, checkVariants(events, test.mayHaveFailed))
		})
	}
}
