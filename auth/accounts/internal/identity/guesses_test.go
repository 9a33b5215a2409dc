//go:build integration || full

package identity_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/source"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// guesses returns how many guesses to send instead of n. It returns fewer under the race detector, which makes them
// five times as slow.
func guesses(n int) int {
	if testmode.Race {
		return n * 6 / 25
	}

	return n
}

// verificationCounter counts the passwords that were verified, in all instances.
type verificationCounter struct {
	identity.Passwords
	n *atomic.Int64
}

func (l verificationCounter) Verify(ctx context.Context, plain secret.Text, phc string) (bool, error) {
	ok, err := l.Passwords.Verify(ctx, plain, phc)
	if err == nil {
		l.n.Add(1)
	}

	return ok, err
}

// twoInstances returns options for two instances of the service, which would allow more guesses if they did not share
// their counters. Their timeouts allow for a loaded machine. n counts the passwords that they verify.
func twoInstances(n *atomic.Int64) options {
	return options{instances: 2, exclusive: true, change: func(c *identity.Config) {
		c.Timeout = time.Minute
		c.Passwords = verificationCounter{c.Passwords, n}
	}}
}

// sendParallel sends n requests in parallel, alternating between the instances. It returns the number of responses for
// each status.
func (f *fixture) sendParallel(n int, send func(i int, c *client) response) map[int]int {
	f.t.Helper()
	statuses := make([]int, n)
	start := make(chan struct{})
	var all sync.WaitGroup
	for i := range n {
		c := f.client()
		c.instance = i % len(f.services)
		c.source = fmt.Sprintf("198.51.%d.%d:1", i/250, 1+i%250)
		all.Go(func() {
			<-start
			statuses[i] = send(i, c).status
		})
	}

	close(start)
	all.Wait()
	count := map[int]int{}
	for _, status := range statuses {
		count[status]++
	}

	return count
}

// checkGuesses checks the results of wrong guesses that were sent in parallel, however slow the machine is. A guess
// gets 401 if its password was verified. Otherwise it gets 429, or 503 if the database did not respond in time. At most
// limit passwords may be verified. failures and open are the counts in the row afterwards.
func (f *fixture) checkGuesses(responses map[int]int, n, limit int, verified int64, failures int32, open int) {
	f.t.Helper()
	if responses[401]+responses[429]+responses[503] != n || int64(responses[401]) != verified {
		f.t.Errorf("the responses are %v, and %d passwords were verified; want 401 for each of these, and 429 or 503 "+
			"for the others", responses, verified)
	}

	if counted := int(failures) + open; int(verified) > limit || counted > limit || counted < int(verified) {
		f.t.Errorf("%d passwords were verified, and %d attempts count; the limit is %d", verified, counted, limit)
	}

	if responses[503] > 0 {
		f.t.Logf("the machine is too slow for %d of %d: %v", responses[503], n, responses)
	} else if int(verified) != limit || int(failures) != limit || open != 0 {
		f.t.Errorf("%d passwords were verified, %d failures count, and %d attempts are open; want %d failures",
			verified, failures, open, limit)
	}
}

// Of 500 parallel guesses from 500 addresses, through two instances, only as many are verified as may fail before the
// first delay. The test checks the user's row as well as the responses.
func TestParallelGuessesDoNotExceedTheLimit(t *testing.T) {
	var verified atomic.Int64
	f, c, id := newLoggedInFixture(t, twoInstances(&verified))
	n := guesses(500)
	verified.Store(0)
	guess := func(_ int, c *client) response { return c.login(ada, otherPassword) }
	first := f.sendParallel(n, guess)
	guard := f.user(id).GetPassword()
	f.checkGuesses(first, n, user.Attempts.DelayAfter, verified.Load(), guard.GetFailures(), len(guard.GetOpen()))

	// After the next delay, one more guess gets through, whichever is first. The owner's device is not locked out in
	// the meantime.
	f.advance(user.Attempts.InitialDelay)
	second := f.sendParallel(guesses(100), guess)
	if got := int(verified.Load()); got > user.Attempts.DelayAfter+1 ||
		first[503]+second[503] == 0 && (second[401] != 1 || second[429] != guesses(100)-1) {
		t.Errorf("after the delay, the responses are %v, and %d passwords have been verified so far; want one 401",
			second, got)
	}

	c.login(ada, goodPassword).expect(200, "")
}

// Attempts from a known device are not delayed, but only ten may fail. So a stolen cookie does not lock the owner out.
func TestParallelGuessesFromAKnownDevice(t *testing.T) {
	var verified atomic.Int64
	f, c, id := newLoggedInFixture(t, twoInstances(&verified))
	other := f.client()
	other.login(ada, goodPassword).expect(200, "")
	n := guesses(500)
	if len(f.user(id).GetDevices()) != 2 {
		t.Fatal("the devices are not known")
	}

	verified.Store(0)
	responses := f.sendParallel(n, func(_ int, guesser *client) response {
		guesser.cookies = slices.Clone(c.cookies)
		return guesser.login(ada, otherPassword)
	})
	guard := f.user(id).GetPassword()
	f.checkGuesses(responses, n, user.MaxDeviceFailures, verified.Load(), guard.GetFailures(), len(guard.GetOpen()))
	other.login(ada, goodPassword).expect(200, "")
}

// One address that makes a single guess at each of many accounts, existing or not, is stopped at its own limit. No
// account has more failures than that.
func TestParallelGuessesFromOneSource(t *testing.T) {
	var verified atomic.Int64
	f, c, id := newLoggedInFixture(t, twoInstances(&verified))
	n := guesses(500)
	verified.Store(0)
	responses := f.sendParallel(n, func(i int, c *client) response {
		c.source = "203.0.113.9:1"
		return c.login(fmt.Sprintf("nobody-%d@example.org", i), otherPassword)
	})
	f.user(id) // waits for tasks
	log := f.log.String()
	name, _, _ := strings.Cut(log[strings.LastIndex(log, `"source":"`)+len(`"source":"`):], `"`)
	row, err := f.accounts.Sources.Get(t.Context(), name)
	must(t, err)
	f.checkGuesses(responses, n, source.Attempts.DelayAfter, verified.Load(), int32(len(row.State.GetAttempts())), 0)
	c.login(ada, goodPassword).expect(200, "")
}

// A code from the app and a recovery code each log in once, even in 100 parallel requests through two instances, from
// as many addresses.
func TestASVS_6_5_1_CodesOnceInParallel(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, twoInstances(new(atomic.Int64)))
	seed, recovery := c.enrol()
	f.advance(time.Minute)
	outer := f.t
	for _, tc := range []struct{ factor, code string }{
		{"totp", totp.Code(seed, f.now())},
		{"recovery_code", recovery[2]},
	} {
		t.Run(tc.factor, func(t *testing.T) {
			f.t = t
			defer func() { f.t = outer }()
			challenge := c.login(ada, goodPassword).str("challenge")
			responses := f.sendParallel(100, func(_ int, c *client) response {
				return c.post("/v1/auth/mfa", object{"challenge": challenge, "code": tc.code})
			})
			if responses[200]+responses[401]+responses[429]+responses[503] != 100 || responses[200] > 1 ||
				responses[200] == 0 && responses[503] == 0 {
				t.Errorf("the responses are %v; want 200 once, and 401 or 429", responses)
			}

			f.advance(20 * time.Minute) // the failed guesses slow the factor down
		})
	}
}
