//go:build integration || full

package random_test

import (
	"fmt"

	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// The users without roles, in each tenant.
const (
	cardHolder = "holder"
	otherUser  = "other"
)

// useCard is what an ordinary user does: the user gets a card and pays with it, and may give it away or cancel it.
func (r *run) useCard(s step) {
	// With more keys than partitions, some keys share a partition, but must not share their numbers.
	key := fmt.Sprint("branch", s.choice/20)
	card := stream{s.tenantName(), "card", key + ":" + s.ref()}

	// Many users want one of a few numbers.
	wanted := fmt.Sprint("n", s.account)
	if !r.issueCard(s, card, s.ref()+"/wanted", wanted) && !r.issueCard(s, card, s.ref()+"/any", card.id) {
		return
	}

	r.pay(s, cardHolder, card, s.ref()+"/pay", s.charge())
	switch s.choice % 3 {
	case 0:
		command := &bankv1.Give{Ref: s.ref() + "/give", Holder: otherUser}
		event := &bankv1.Given{Ref: command.Ref, Holder: command.Holder}
		r.send(s, submission{user: cardHolder, to: card, verb: "give", command: command, event: event})
		r.pay(s, cardHolder, card, s.ref()+"/former-holder", 1)
	case 1:
		command := &bankv1.Cancel{Ref: s.ref() + "/cancel"}
		event := &bankv1.Cancelled{Ref: command.Ref}
		r.send(s, submission{user: cardHolder, to: card, verb: "cancel", command: command, event: event})
	default:
		r.pay(s, otherUser, card, s.ref()+"/stranger", 1)
	}
}

// issueCard reports whether the card was issued.
func (r *run) issueCard(s step, card stream, ref, number string) bool {
	command := &bankv1.Issue{Ref: ref, Holder: cardHolder, Number: number}
	event := &bankv1.Issued{Ref: ref, Holder: cardHolder, Number: number}
	return r.send(s, submission{user: cardHolder, to: card, verb: "issue", command: command, event: event}) != ""
}

func (r *run) pay(s step, user string, card stream, ref string, amount int32) {
	command := &bankv1.Pay{Ref: ref, Account: s.accountName(0), Amount: amount}
	event := &bankv1.Paid{Ref: ref, Account: command.Account, Amount: amount}
	r.send(s, submission{user: user, to: card, verb: "pay", command: command, event: event})
}
