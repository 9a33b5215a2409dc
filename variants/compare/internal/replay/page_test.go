package replay_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// The page is self-contained, shows what is in the report, and escapes text from commands.
func TestPage(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, map[string]decide{
		"rude": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			return nil, event.Reject("no", "<script>alert(1)</script>")
		}),
	})
	f.writeHistory(typ, 10)
	for candidate, want := range map[string][]string{
		"v2": {
			"order: v1 and v2", "Revenue (paid)", "different events", "o-0", "v1 is deterministic",
			"<b>30</b> commands", "66.67 %",
		},
		"rude": {"accepted → rejected", "&lt;script&gt;alert(1)", "10", "is deterministic"},
	} {
		r := f.run(typ, candidateOf(candidate))
		r.Judge(replay.Thresholds{Diff: new(0.01)})
		var b strings.Builder
		if err := r.HTML(&b); err != nil {
			t.Fatal(err)
		}

		for _, w := range append(want, "Failed.", `<svg class="plot" role="img" aria-label=`) {
			if !strings.Contains(b.String(), w) {
				t.Errorf("%s: the page lacks %q", candidate, w)
			}
		}

		if found := regexp.MustCompile(`(?i)<script|<link|<img|src=|href=|url\(|@import|https?://`).
			FindString(b.String()); found != "" {
			t.Errorf("%s: the page has %s", candidate, found)
		}
	}

	// A report without any commands is also a valid page.
	empty := newFixture(t, 1).run(typ)
	var b strings.Builder
	if err := empty.HTML(&b); err != nil || !strings.Contains(b.String(), "There were no commands to compare.") {
		t.Errorf("%v\n%s", err, b.String())
	}

	b.Reset()
	assert.NoError(t, empty.Table(&b))
	assert.NotContains(t, b.String(), "did not serve live")
	assert.NotContains(t, b.String(), "METRIC")

	empty.Judge(replay.Thresholds{Slowdown: new(1.1)})
	if empty.Verdict.Passed {
		t.Error("a comparison without commands has passed")
	}
}
