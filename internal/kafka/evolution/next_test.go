package evolution

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// problemsOfLast records all releases but the last one, and returns the problems of that one as lines.
func problemsOfLast(t *testing.T, releases ...Program) string {
	t.Helper()
	var recorded []Record
	last := len(releases) - 1
	for _, earlier := range releases[:last] {
		problems, missing, err := CheckNext(earlier, recorded)
		require.NoError(t, err)
		require.Empty(t, problems)
		recorded = append(recorded, missing...)
	}

	problems, _, err := CheckNext(releases[last], recorded)
	require.NoError(t, err)
	return strings.Join(problems, "\n")
}

func TestCheckNext(t *testing.T) {
	paid := func(body string) Program { return firstRelease().with("Paid", body).described(t) }
	first := firstRelease().described(t)
	extended := paid(`int64 cents = 2; string note = 3;`)

	t.Run("a compatible change has no problems, before and after it is recorded", func(t *testing.T) {
		require.Empty(t, problemsOfLast(t, first, extended))
		require.Empty(t, problemsOfLast(t, first, extended, extended))
	})
	t.Run("an event and the state are reported together", func(t *testing.T) {
		changed := firstRelease().with("Paid", `int64 cents = 3;`)
		changed.state = `int64 balance = 1; bool frozen = 2;`
		problems := problemsOfLast(t, first, changed.described(t))
		require.Contains(t, problems, "cents has the number 3")
		require.Regexp(t, "frozen was added.*raise decider.Version", problems)
	})
	t.Run("all earlier releases count", func(t *testing.T) {
		problems := problemsOfLast(t, first, paid(`reserved 2;`), paid(`int64 fee = 2;`))
		require.Contains(t, problems, "fee reuses the number 2")
	})
	t.Run("a return to an earlier schema is no rollback", func(t *testing.T) {
		require.Contains(t, problemsOfLast(t, first, extended, first), "note = 3 is missing")
	})
	t.Run("a consumer cannot be renamed", func(t *testing.T) {
		withSubscriber := func(name string) Program {
			p := firstRelease().described(t)
			p.Consumers = map[string][]string{"subscriber": {name}}
			return p
		}
		problems := problemsOfLast(t, withSubscriber("mails"), withSubscriber("letters"))
		require.Contains(t, problems, "the subscriber mails is missing, and letters is new")
	})
}
