//go:build integration || full

package random_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// open starts the processes, and funds the accounts with old deposits.
func (r *run) open() {
	for _, p := range r.processes {
		p.resume()
	}

	for _, tenant := range bank.Tenants {
		for _, id := range accounts {
			r.sendDeposit(bank.Deposit{Ref: tenant + "-old-" + id, Tenant: tenant, Account: id, Amount: 100, Old: true})
		}
	}

	// An old deposit must not be in progress when a fault begins.
	group := r.deployed().prefix + ".inbound." + bank.Inbound + ".offsets"
	poll.Eventually(r.t, harness.Timeout, "the old deposits are done", func() error {
		offsets, err := kadm.NewClient(r.kafka).FetchOffsets(r.ctx, group)
		var done int64
		offsets.Each(func(o kadm.OffsetResponse) { done += max(o.At, 0) })
		if want := int64(len(bank.Tenants) * len(accounts)); done < want {
			return fmt.Errorf("%d of %d (%w)", done, want, err)
		}

		return nil
	})
	require.NoError(r.t, poll.Try(harness.Timeout, func() error { return r.readStatus().checkIdle() }))
}

func (r *run) transfer(s step) {
	from := account(s.tenantName(), s.accountName(0))
	command := &bankv1.Transfer{Ref: s.ref(), To: r.payee(s), Amount: int32(1 + s.choice)}
	event := &bankv1.Debited{Ref: command.Ref, To: command.To, Amount: command.Amount}

	sent := time.Now()
	if position := r.send(s, submission{to: from, verb: "transfer", command: command, event: event}); position != "" {
		r.readOwnWrite(s, position, sent)
	}
}

// readOwnWrite requires that a query with the position of a transfer has both of its entries.
func (r *run) readOwnWrite(s step, position string, sent time.Time) {
	query := request{
		tenant: s.tenantName(), method: http.MethodGet, path: "/v1/statement",
		headers: []string{"Cqrs-After: " + position},
	}
	resp, err := r.attempt(r.processes[(s.process+1)%processCount], query)

	// A restore invalidates positions.
	restored := anyEndsAfter(r.journal.read().undone, sent)
	if err != nil || resp.Status != http.StatusOK || restored {
		return
	}

	if violation := checkOwnWrite(resp.Body, s.ref(), s.ref()+"/in"); violation != nil {
		r.abort(violation)
	}
}

// reward is an unknown command in the first build.
func (r *run) reward(s step) {
	to := account(s.tenantName(), s.accountName(0))
	command := &bankv1.Reward{Ref: s.ref()}
	r.send(s, submission{to: to, verb: "reward", command: command, event: &bankv1.Rewarded{Ref: command.Ref}})
}

// adjust changes the balance of an account as the tenant's admin, and reports whether that was accepted.
func (r *run) adjust(s step, to stream, ref string, amount int32) bool {
	command := &bankv1.Adjust{Ref: ref, Amount: amount}
	event := &bankv1.Credited{Ref: ref, Amount: amount}
	return r.send(s, submission{to: to, verb: "adjust", command: command, event: event}) != ""
}

// startLoad keeps the processor and the reactor of each tenant busy until stop is called.
func (r *run) startLoad(s step) (stop func()) {
	const interval = 100 * time.Millisecond
	var isStopped atomic.Bool
	for tenant := range bank.Tenants {
		r.callers.Go(func() {
			s := step{at: s.at, tenant: tenant, process: s.process, choice: 1}
			card := stream{s.tenantName(), "card", s.ref() + "-load"}
			r.issueCard(s, card, card.id+"/issue", card.id)
			for i := 0; !isStopped.Load() && r.pause(interval); i++ {
				// With a negative amount, the payment is a refund, which no account rejects.
				r.pay(s, cardHolder, card, fmt.Sprint(card.id, "/", i), -1)
			}
		})
	}

	return func() { isStopped.Store(true) }
}

// startCustomers keeps one tenant's read models changing, and reads them, until stop is called. A deployment can
// outlast the plan's traffic, and without new events a retired version would equal the active one.
func (r *run) startCustomers(s step) (stop func()) {
	// The number of actions is odd, so that the refs of only some payouts select them for deletion.
	actions := []func(step){r.order, r.deposit, r.erase, r.transfer, r.erase}
	stopActing := r.repeat(500*time.Millisecond, func() {
		n := int(r.customerSteps.Add(1))
		next := step{
			at:     time.Hour + time.Duration(n)*time.Millisecond, // no step of a plan has that ref
			tenant: s.tenant, account: n % len(accounts), process: n % processCount,
			choice: 1 + 2*(n%13), // with an odd choice, a payout closes within seconds
		}
		r.callers.Go(func() { actions[n%len(actions)](next) })
	})
	stopReading := r.watchReads(s.tenantName())
	return func() {
		stopActing()
		stopReading()
	}
}

const (
	// distantClosing is the lifetime of the payouts that stay open. Only a wrong clock or a soak reaches it.
	distantClosing = 45 * time.Minute
	// imminentClosing exceeds the lifetime of the other payouts. The laws wait for a payout that closes that soon.
	imminentClosing = 30 * time.Second
)

// order orders a payout with a line for each account. Half of the payouts close within seconds.
func (r *run) order(s step) {
	lifetime := time.Duration(s.choice) * 100 * time.Millisecond
	if s.choice%2 == 0 {
		lifetime = distantClosing
	}

	command := &bankv1.Order{
		Ref:      s.ref(),
		Account:  s.accountName(0),
		Payer:    r.plant(s, person{credit: s.ref() + "/refund", payer: true}),
		ClosesAt: timestamppb.New(time.Now().Add(lifetime)),
	}
	if r.deployed().release.build == 1 {
		command.Payer.Nickname = command.Payer.Name + "y" // a search for the name finds it
	}

	for i := range accounts {
		ref := fmt.Sprintf("%s/line%d", s.ref(), i)
		command.Lines = append(command.Lines, &bankv1.Line{
			Ref: ref, Account: s.accountName(i), Amount: int32(10 + i), Payee: r.plant(s, person{credit: ref}),
		})
	}

	event := &bankv1.Ordered{
		Ref: command.Ref, Account: command.Account, Payer: command.Payer, ClosesAt: command.ClosesAt,
		Lines: command.Lines,
	}
	payout := stream{s.tenantName(), "payout", s.ref()}
	r.send(s, submission{to: payout, verb: "order", command: command, event: event})
}

// relink tries to give a recent payer another ID.
func (r *run) relink(s step) {
	payer, found := r.pickPerson(s, 3, func(p person) bool { return p.payer })
	if !found {
		return
	}

	command := &bankv1.Relink{Ref: s.ref(), PayerId: "linked-" + payer.id}
	event := &bankv1.Relinked{Ref: command.Ref, PayerId: command.PayerId}
	payout := stream{payer.tenant, "payout", payer.cause}
	r.send(s, submission{to: payout, verb: "relink", command: command, event: event})
}

// deposit writes a record to the inbound topic, and sometimes a duplicate of it.
func (r *run) deposit(s step) {
	depositor := r.plant(s, person{credit: s.ref()})
	deposit := bank.Deposit{
		Ref: s.ref(), Tenant: s.tenantName(), Account: s.accountName(0), Amount: int32(1 + s.choice),
		PersonID: depositor.Id, Name: depositor.Name,
	}
	r.sendDeposit(deposit)
	if s.choice%5 == 0 {
		r.produce(deposit)
	}
}

// withdraw writes a record to the inbound topic that the account may reject.
func (r *run) withdraw(s step) {
	r.sendDeposit(bank.Deposit{Ref: s.ref(), Tenant: s.tenantName(), Account: s.accountName(0), Amount: -s.charge()})
}

// sendDeposit records a deposit in the journal, and produces it.
func (r *run) sendDeposit(deposit bank.Deposit) {
	event := &bankv1.Credited{Ref: deposit.Ref, Amount: deposit.Amount}
	r.addCall(call{stream: account(deposit.Tenant, deposit.Account), event: event, deposit: &deposit})
	r.produce(deposit)
}

func (r *run) produce(deposit bank.Deposit) {
	value, err := json.Marshal(deposit)
	r.must(err)

	record := &kgo.Record{Topic: r.inboundTopic, Key: []byte(deposit.Ref), Value: value}
	if deposit.Old {
		record.Timestamp = time.Now().Add(-48 * time.Hour)
	}

	r.must(r.kafka.ProduceSync(r.ctx, record).FirstErr())
}

// spy reads as one tenant, and names the other tenant where it can. checkIsolation sees the response.
func (r *run) spy(s step) {
	other := bank.Tenants[(s.tenant+1)%len(bank.Tenants)]
	paths := []string{
		"/v1/statement",
		"/v1/payouts",
		"/v1/payouts?q=" + namePrefix,
		"/v1/accounts/" + s.accountName(0) + "/events",
		"/v1/personal-data/export?subject=p" + fmt.Sprint(s.choice/2),
	}
	query := request{tenant: s.tenantName(), method: http.MethodGet, path: paths[s.choice%len(paths)]}
	_, _ = r.attempt(r.processes[s.process], query) // a failure reveals nothing

	query.headers = []string{"Cqrs-Tenant: " + other}
	_, _ = r.attempt(r.processes[s.process], query)
}
