package plancheck_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/plancheck"
)

// An unknown name is reported together with the known ones.
func TestUnknownNames(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/tutorial/free-shipping.json")
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct{ old, with, field, message string }{
		{"", "", "", ""},
		{`"aggregate": "order"`, `"aggregate": "ordr"`, "plan.aggregate", "the types are order, customer"},
		{`"candidate": "v2"`, `"candidate": "v3"`, "plan.candidate", "it has v1, v2"},
		{`OrderPaid", "field"`, `OrderPayed", "field"`, "plan.primary.event", "order.v1.OrderPaid"},
		{"total.amount", "totl.amount", "plan.primary.field", "total.amount, units, shipping.amount"},
		{`OrderPaid"}]`, `OrderPayed"}]`, "plan.guardrails[0].event", "OrderPayed"},
		{`OrderPaid"}]`, `OrderCancelled"}]`, "", ""},
		{`"order.v1.OrderPaid"}]`, `"order.v1.OrderAnnotated"}]`, "plan.guardrails[0].event", "old type"},
		{`"order.v1.OrderPaid"}]`, `"order.v2.OrderAnnotated"}]`, "", ""},
		{
			`"order.v1.OrderPaid"}]`,
			`"customer.v1.PurchaseRecorded"}]`,
			"plan.guardrails[0].event",
			"only its own events",
		},
	} {
		changed := strings.Replace(string(text), tc.old, tc.with, 1)
		s, err := experiment.ParseState([]byte(`{"plan": ` + changed + `}`))
		if err != nil {
			t.Fatal(err)
		}

		got := plancheck.CheckPlan(&s.Plan, shoptest.Types())
		switch {
		case tc.field == "" && got != nil:
			t.Errorf("%s: got %+v, want no error", tc.with, got)
		case tc.field != "" && (got == nil || got.Field != tc.field || !strings.Contains(got.Message, tc.message)):
			t.Errorf("%s: %+v, want %s with %q", tc.with, got, tc.field, tc.message)
		}
	}
}

// Strings, times and fields in lists are not numbers.
func TestNumbers(t *testing.T) {
	want := []string{"total.amount", "units", "shipping.amount"}
	if got := plancheck.NumericFields((&orderv1.OrderPaid{}).ProtoReflect().Descriptor()); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
