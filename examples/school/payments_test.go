//go:build integration || full

package school_test

import (
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestBankPayments(t *testing.T) {
	testmode.RequireServers(t)
	pay := func(id, status string, cents int32) {
		cqrsflowtest.Produce(t, school.Payments.Topic, "DE-1",
			school.BankPayment{ID: id, Status: status, Organisation: "paying", Student: "ada", Cents: cents})
	}

	// All of these come before the wallet exists.
	pay("p-1", "pending", 100)
	pay("p-1", "booked", 100)
	pay("p-1", "booked", 100)
	cqrsflowtest.Produce(t, school.Payments.Topic, "DE-1", "<payment/>")
	pay("p-2", "booked", 7)

	ctx := principal.WithTenant(t.Context(), "paying")
	if _, err := cqrsflowtest.Client(t, school.Wallets).Do(ctx, "ada", &schoolv1.OpenWallet{}); err != nil {
		t.Fatal(err)
	}

	hasLastPayment := func(wallet *schoolv1.Wallet) bool { return wallet.Balance%100 == 7 }
	if got := cqrsflowtest.Await(t, school.Wallets, "paying/ada", hasLastPayment).Balance; got != 107 {
		t.Errorf("got the balance %d, want 107", got)
	}

	if reason := cqrsflowtest.AwaitDeadLetter(t, "payments", "DE-1"); !strings.Contains(reason, "decode the value") {
		t.Errorf("got the reason %q, want an error of decoding", reason)
	}
}
