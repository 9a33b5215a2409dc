package accounts_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// The service "identity" may send RecordUser, and no other command. Other services, and users who are not
// administrators, may not send RecordUser.
func TestOnlyIdentityRecordsUsers(t *testing.T) {
	program, err := app.NewProgram(accounts.Part(), cqrsflow.Aggregate(order.Aggregate))
	if err != nil {
		t.Fatal(err)
	}

	words, err := app.Vocabulary(program.Catalog)
	if err != nil {
		t.Fatal(err)
	}

	set, err := policy.Parse(words, app.BuiltInPolicies(program))
	if err != nil {
		t.Fatal(err)
	}

	for _, typ := range program.Types {
		for _, c := range typ.Commands {
			may := func(p principal.Principal) bool {
				return set.Command(&policy.Request{
					Principal:  p,
					Command:    c.Type,
					Stream:     "s-1",
					Attributes: typ.Attributes(typ.Initial()),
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
