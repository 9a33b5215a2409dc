package accounts_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// The service "identity" may send RecordUser, and no other command. Other services, and users who are not
// administrators, may not send RecordUser.
func TestOnlyIdentityRecordsUsers(t *testing.T) {
	prog, err := program.New(accounts.Part(), cqrsflow.Aggregate(order.Aggregate))
	if err != nil {
		t.Fatal(err)
	}

	words, err := program.Vocabulary(prog.Catalog)
	if err != nil {
		t.Fatal(err)
	}

	set, err := policy.Parse(words, program.BuiltInPolicies(prog))
	if err != nil {
		t.Fatal(err)
	}

	for _, typ := range prog.Types {
		for _, c := range typ.Commands {
			may := func(p principal.Principal) bool {
				return set.Command(&policy.Request{
					Principal: p,
					Command:   c.Type,
					Stream:    "s-1",
					Facts:     func() aggregates.Facts { return typ.Facts("s-1", typ.Initial()) },
				}).Allowed
			}
			records := c.Type == "cqrsflow.user.v1.RecordUser"
			if may(principal.Principal{Kind: principal.Service, ID: "identity"}) != records {
				t.Errorf("identity may send %s: %v", c.Type, !records)
			}

			if records && (may(principal.Principal{
				Kind:  principal.User,
				ID:    "s-1",
				Roles: []string{"clerk", "auditor", "customer"},
			}) ||
				may(principal.Principal{Kind: principal.Service, ID: "react"}) || may(principal.Principal{})) {
				t.Errorf("somebody else may send %s", c.Type)
			}
		}
	}
}
