package identity

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
)

// maxTrackedMailboxes is the maximum number of mailboxes that are remembered.
const maxTrackedMailboxes = 10_000

// mailLimiter limits this process to user.MaxMailsPerPeriod mails per mailbox in each user.MailPeriod, and to one mail
// per address in each user.MailInterval. The zero value is ready to use. It is safe for concurrent use.
type mailLimiter struct {
	mu sync.Mutex
	// sent maps a result of mailboxOf to its recent mails, oldest first.
	sent map[string][]sentMail
}

type sentMail struct {
	to string
	at time.Time
}

// mailboxOf returns the same text for normalised addresses that probably reach the same mailbox: many providers ignore
// a +tag (RFC 5233), and Gmail also ignores dots.
func mailboxOf(address string) string {
	local, domain, _ := strings.Cut(address, "@")
	base, _, _ := strings.Cut(local, "+")
	return strings.ReplaceAll(base, ".", "") + "@" + domain
}

// allow reports whether a mail may be sent to the address now. If so, it records the mail as sent.
func (r *mailLimiter) allow(to string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	mailbox := mailboxOf(to)
	recent := recentMails(r.sent[mailbox], now)
	isTooSoon := slices.ContainsFunc(recent, func(m sentMail) bool {
		return m.to == to && now.Sub(m.at) < user.MailInterval
	})
	if isTooSoon || len(recent) >= user.MaxMailsPerPeriod {
		return false
	}
	if r.sent == nil {
		r.sent = map[string][]sentMail{}
	}
	if len(r.sent) >= maxTrackedMailboxes {
		r.makeRoom(now)
	}

	r.sent[mailbox] = append(recent, sentMail{to: to, at: now})
	return true
}

// recentMails returns the mails that still count.
func recentMails(mails []sentMail, now time.Time) []sentMail {
	for len(mails) > 0 && now.Sub(mails[0].at) >= user.MailPeriod {
		mails = mails[1:]
	}

	return mails
}

// forget stops counting the last mail to the address. The other mails to its mailbox still count, because an attacker
// may know a sub-address for which mails fail.
func (r *mailLimiter) forget(to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mailbox := mailboxOf(to)
	for i, m := range slices.Backward(r.sent[mailbox]) {
		if m.to == to {
			r.sent[mailbox] = slices.Delete(r.sent[mailbox], i, i+1)
			return
		}
	}
}

// makeRoom removes expired entries and, if that is not enough, arbitrary entries.
func (r *mailLimiter) makeRoom(now time.Time) {
	maps.DeleteFunc(r.sent, func(_ string, mails []sentMail) bool { return len(recentMails(mails, now)) == 0 })
	for mailbox := range r.sent {
		if len(r.sent) < maxTrackedMailboxes {
			return
		}

		delete(r.sent, mailbox)
	}
}
