//go:build integration || full

package random_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// accounts exist in each tenant. In a keyed boundary, only the first two have the same partition key.
var accounts = []string{"k3:a0", "k3:a1", "a2"}

// A plan is a list of steps, ordered by their beginnings. Except for rests, steps do not wait for each other, so they
// overlap. A plan stays valid if any of its steps are removed.
type plan []step

// step is one use of an action. Each action uses only some of the fields.
type step struct {
	// at is the time from the beginning of the plan to the beginning of the step.
	at     time.Duration
	action string
	// lasts is the duration of a fault.
	lasts time.Duration
	// tenant, account and process are indexes.
	tenant, account, process int
	// choice selects everything else, such as an amount or a person.
	choice int
}

const stepFormat = "%v %s lasts=%v tenant=%d account=%d process=%d choice=%d"

func (s step) String() string {
	return fmt.Sprintf(stepFormat, s.at, s.action, s.lasts, s.tenant, s.account, s.process, s.choice)
}

func (s step) tenantName() string { return bank.Tenants[s.tenant] }

// accountName returns the account that is n places after the step's account.
func (s step) accountName(n int) string { return accounts[(s.account+n)%len(accounts)] }

// charge returns an amount to take from an account. Half of the amounts exceed a usual balance.
func (s step) charge() int32 {
	if s.choice < 30 {
		return 5
	}

	return 400
}

// ref returns a name that is unique within the plan, and that reveals the tenant.
func (s step) ref() string { return fmt.Sprintf("%s-%d", s.tenantName(), s.at.Milliseconds()) }

// has reports whether the plan has steps with the actions, in that order.
func (p plan) has(actions ...string) bool {
	var performed []string
	for _, s := range p {
		performed = append(performed, s.action)
	}

	return countMissing(actions, performed) == 0
}

// rounds divides the plan after each rest.
func (p plan) rounds() (rounds []plan) {
	first := 0
	for i, s := range p {
		if s.action == restAction || i == len(p)-1 {
			rounds = append(rounds, p[first:i+1])
			first = i + 1
		}
	}

	return rounds
}

// end returns the beginning of the last step.
func (p plan) end() time.Duration { return p[len(p)-1].at }

// String returns one line for each step, which parsePlan reads.
func (p plan) String() string {
	var text strings.Builder
	for _, s := range p {
		fmt.Fprintln(&text, s)
	}

	return text.String()
}

func parsePlan(text string) (p plan, err error) {
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == "" {
			continue
		}

		s, err := parseStep(line)
		if err != nil {
			return nil, fmt.Errorf("the step %q: %w", line, err)
		}

		p = append(p, s)
	}

	return p, nil
}

func parseStep(line string) (s step, err error) {
	var at, lasts string
	_, err = fmt.Sscanf(line, stepFormat, &at, &s.action, &lasts, &s.tenant, &s.account, &s.process, &s.choice)
	if err != nil {
		return s, err
	}

	if _, known := findAction(s.action); !known {
		return s, fmt.Errorf("there is no action %q", s.action)
	}

	if s.at, err = time.ParseDuration(at); err != nil {
		return s, err
	}

	s.lasts, err = time.ParseDuration(lasts)
	return s, err
}

func TestAPrintedPlanCanBeRead(t *testing.T) {
	printed := plans(threeBrokers).Example(1)
	require.NotEmpty(t, printed)

	read, err := parsePlan(printed.String())
	require.NoError(t, err)
	assert.Equal(t, printed, read)
}
