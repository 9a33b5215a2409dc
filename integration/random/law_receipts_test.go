//go:build integration || full

package random_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// checkPending requires that a receipt is pending exactly if it names remaining work.
func checkPending(p person, got receipt) error {
	if isPending := got.Status == "pending"; isPending != (len(got.Pending) > 0) {
		return lawReceipts.violated("the receipt of %s is %s, and lists %v", p.name(), got.Status, got.Pending)
	}

	return nil
}

// checkErasuresAdvance requires that no erasure waits for the reactor, which has had only forged dead letters since a
// time. On a busy machine, the erasures that an outage has delayed end one by one, and can briefly wait for the
// reactor to read each other's events. So only a receipt that names the reactor after a standstill is a violation.
func checkErasuresAdvance(f facts, forgeriesLeftAt time.Time) error {
	const patience = 15 * time.Second
	if f.reactorBlamedAt.Sub(later(forgeriesLeftAt, f.erasureEndedAt)) < patience {
		return nil
	}

	return lawReceipts.violated("%d erasures wait for the dead letters of forged records", f.openErasures)
}

// checkReceipt checks a receipt at once. asked is when its request was sent.
func (r *run) checkReceipt(p person, got receipt, asked time.Time) error {
	if got.Status != "complete" {
		return lawReceipts.violated("the receipt of the recorded name %s is %s", p.name(), got.Status)
	}

	var remains []string
	for _, remainder := range got.Remains {
		remains = append(remains, remainder.Place)
	}

	// A standby has the name until it has caught up. checkNames repeats the search at the end.
	tables, err := r.readTables(remains...)
	if err != nil || anyEndsAfter(r.journal.read().replacements, asked) {
		return nil
	}

	contacts, err := r.readContacts()
	if err != nil {
		return err
	}

	if added, isStored := findContact(r.journal.read(), p, contacts); isStored {
		return describeContact(added)
	}

	if table, found := findName(tables, p.name()); found {
		return lawReceipts.violated("the receipt of %s is complete, but the name is in %s", p.name(), table)
	}

	return nil
}

// checkContacts requires that the other system has no name with a complete receipt.
func (r *run) checkContacts(f facts, log eventLog) error {
	changes, err := r.readContacts()
	errs := []error{err}
	for _, p := range f.people {
		// checkNames reports the names that a repeated command has brought back.
		if !f.isErased(p) || log.countCredits(p.credit) > 1 {
			continue
		}

		if added, isStored := findContact(f, p, changes); isStored {
			errs = append(errs, describeContact(added))
		}
	}

	return errors.Join(errs...)
}

// describeContact returns the violation for a name that the other system should have removed.
func describeContact(added bank.ContactChange) error {
	return lawReceipts.violated("the receipt of %s is complete, but the other system has the name", added.Name)
}

// findContact returns a request to store a person's name that no request of a later event has undone.
func findContact(f facts, p person, changes []bank.ContactChange) (added bank.ContactChange, found bool) {
	for _, added := range changes {
		// A restore cannot undo the effects of the events that it has lost.
		if added.Name != p.name() || !f.stands(added.At) {
			continue
		}

		removes := func(c bank.ContactChange) bool {
			isSameAccount := c.Tenant == added.Tenant && c.Account == added.Account
			coversPerson := c.PersonID == "" || c.PersonID == added.PersonID
			return c.Name == "" && isSameAccount && coversPerson && c.Version > added.Version
		}
		if !slices.ContainsFunc(changes, removes) {
			return added, true
		}
	}

	return bank.ContactChange{}, false
}

// readContacts returns the requests that the subscriber with StoresPersonalData has sent.
func (r *run) readContacts() (changes []bank.ContactChange, err error) {
	text, err := os.ReadFile(bank.ContactsFile(r.defectsDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	for line := range bytes.Lines(text) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // the line is being written
		}

		var change bank.ContactChange
		if err := json.Unmarshal(line, &change); err != nil {
			return nil, err
		}

		changes = append(changes, change)
	}

	return changes, nil
}
