//go:build integration || full

package random_test

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// model computes the content of the read models from the log, and their names from the journal.
type model struct {
	facts facts
	log   eventLog
	// schemaVersion is that of the statements in the deployed release.
	schemaVersion int
}

type accountRow struct{ Version, Balance, Rewards int32 }

type payoutRow struct {
	version int
	open    bool
	payer   string
}

// accountRow returns an error if the account was ever overdrawn.
func (m model) accountRow(s stream) (row accountRow, err error) {
	for _, event := range m.log[s] {
		row.Version++
		switch e := event.(type) {
		case *bankv1.Credited:
			row.Balance += e.Amount
		case *bankv1.Debited:
			row.Balance -= e.Amount
		case *bankv1.Rewarded:
			row.Rewards++
		}

		if row.Balance < 0 {
			return row, lawEffects.violated("%v is overdrawn at version %d", s, row.Version)
		}
	}

	return row, nil
}

func (m model) isClosed(s stream) bool {
	return slices.ContainsFunc(m.log[s], func(event proto.Message) bool {
		_, isClosed := event.(*bankv1.Closed)
		return isClosed
	})
}

func (m model) isDeleted(s stream) bool { return m.isClosed(s) && bank.IsDeletedWhenClosed(s.id) }

// payoutRow returns the zero value for a payout that has no row.
func (m model) payoutRow(s stream) payoutRow {
	if m.isDeleted(s) {
		return payoutRow{}
	}
	if m.isClosed(s) {
		return payoutRow{version: len(m.log[s])}
	}

	return payoutRow{version: len(m.log[s]), open: true, payer: m.nameIn(s.id + "/refund")}
}

func (m model) samePayout(s stream, got, want payoutRow) bool {
	if got.payer == "" && m.mayLackName(s.id+"/refund") {
		want.payer = ""
	}

	return got == want
}

func (m model) entries(s stream) (entries []bank.Entry) {
	for _, event := range m.log[s] {
		switch e := event.(type) {
		case *bankv1.Credited:
			entries = append(entries, bank.Entry{
				Account: s.id, Ref: e.Ref, Amount: e.Amount, Name: m.nameIn(e.Ref), SchemaVersion: m.schemaVersion,
			})
		case *bankv1.Debited:
			entries = append(entries,
				bank.Entry{Account: s.id, Ref: e.Ref, Amount: -e.Amount, SchemaVersion: m.schemaVersion})
		}
	}

	return entries
}

func (m model) compareEntries(place string, got, want []bank.Entry) error {
	for i := range min(len(got), len(want)) {
		if got[i].Ref == want[i].Ref && got[i].Name == "" && want[i].Name != "" {
			if !m.mayLackName(want[i].Ref) {
				return lawRows.violated("%s has lost the name of %+v", place, want[i])
			}

			want[i].Name = ""
		}

		if got[i] != want[i] {
			return lawRows.unmet("%s has %+v, want %+v", place, got[i], want[i])
		}
	}

	if len(got) != len(want) {
		return lawRows.unmet("%s has %d entries, want %d", place, len(got), len(want))
	}

	return nil
}

func (m model) personIn(creditRef string) (person, bool) {
	i := slices.IndexFunc(m.facts.people, func(p person) bool { return p.credit == creditRef })
	if i < 0 {
		return person{}, false
	}

	return m.facts.people[i], true
}

// nameIn returns the name that a credit has.
func (m model) nameIn(creditRef string) string {
	p, found := m.personIn(creditRef)
	if !found || m.facts.isErased(p) {
		return ""
	}

	return p.name()
}

// mayLackName reports whether the name of a credit may have been erased without a receipt that stands.
func (m model) mayLackName(creditRef string) bool {
	p, found := m.personIn(creditRef)

	// A key file is newer than its backup, so it can lack the keys of a payout that is still open in the backup.
	closedBeforeRestore := strings.HasSuffix(creditRef, "/refund") && len(m.facts.undone) > 0
	return found && (m.facts.wasAsked(p) || closedBeforeRestore || m.isErasedByReplay(p))
}

// isErasedByReplay reports whether the credit of a payee has repeated the erasure of its closed payout. That happens if
// one seek has skipped the payout, and another has brought it back after it had erased the only copy of the name.
func (m model) isErasedByReplay(p person) bool {
	if m.facts.skips[bank.Reactor] == 0 || !m.isClosed(stream{p.tenant, "payout", p.cause}) {
		return false
	}

	for _, id := range accounts {
		events := m.log[account(p.tenant, id)]
		for i := 1; i < len(events); i++ {
			credited, _ := events[i-1].(*bankv1.Credited)
			forgotten, _ := events[i].(*cqrsflowv1.Forgotten)
			if credited.GetRef() == p.credit && forgotten.GetSubject() == p.id {
				return true
			}
		}
	}

	return false
}
