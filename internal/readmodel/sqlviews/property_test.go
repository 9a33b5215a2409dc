package sqlviews_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// A statement of a restricted caller has the same result as on a database that contains only the caller's rows. The
// expected rows come from the generated policies themselves, not from their scope.
func TestAnyStatementUnderAnyPolicies(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	typ := *searchtest.Trials(t)
	typ.Relations = []aggregates.Relation{{Name: "watchers", Many: true}}
	vocabulary, err := policy.NewVocabulary([]*aggregates.Type{&typ},
		policy.ReadModel{Name: "ledger", Relations: []string{"owner", "advisor", "watchers"}},
		policy.ReadModel{Name: "branches", Relations: []string{"owner"}})
	require.NoError(t, err)

	var withRows, withHiddenRows int
	rapid.Check(t, func(t *rapid.T) {
		forLedger := drawPolicies(t, "ledger", "owner", "advisor", "watchers")
		forBranches := drawPolicies(t, "branches", "owner")
		set, err := policy.Parse(vocabulary, []policy.Source{{Text: []byte(forLedger.text + forBranches.text)}})
		require.NoError(t, err)

		ada := principal.Principal{Kind: principal.User, ID: "ada"}
		caller := callerOf(
			declare(ledger(), set.Scope(ada, "ledger.read")), declare(branches(), set.Scope(ada, "branches.read")))
		accounts, branches := b.drawRows(t, forLedger.permits, forBranches.permits)
		for range 3 {
			sql := drawStatement(t, 3)
			want, err := b.readOnly(accounts, branches, sql)
			require.NoError(t, err, sql)

			got, err := b.read(caller, sql)
			if refusal, isRefused := sqlviews.RefusalIn(err); isRefused {
				model, _ := caller.Model(refusal.Model)
				require.True(t, model.Scope.IsNone(), "%s is refused, but the scope is %s", sql, model.Scope)
				continue
			}

			require.NoError(t, err, sql)
			require.Equal(t, want, got, "%s\n%s%s", sql, forLedger.text, forBranches.text)
			withRows += min(1, len(got))
			if !slices.Equal(got, b.mustRead(admin(), sql)) {
				withHiddenRows++
			}
		}
	})

	require.Positive(t, withRows)
	require.Positive(t, withHiddenRows)
}

// membership says in which relations of a row Ada is.
type membership map[string]bool

// rule is a text in Cedar, and what it says about a row.
type rule struct {
	text    string
	permits func(membership) bool
}

func drawPolicies(t *rapid.T, model string, relations ...string) rule {
	var text string
	var permits, forbids []rule
	for i := range rapid.IntRange(1, 3).Draw(t, "policies") {
		condition := drawCondition(t, relations, 2)
		effect := "permit"
		if i > 0 && rapid.Bool().Draw(t, "forbid") {
			effect = "forbid"
			forbids = append(forbids, condition)
		} else {
			permits = append(permits, condition)
		}

		text += fmt.Sprintf("@id(\"%s-%d\") %s (principal is User, action == Action::\"%[1]s.read\", resource) "+
			"when { %[4]s };\n", model, i, effect, condition.text)
	}

	return rule{text, func(row membership) bool {
		applies := func(r rule) bool { return r.permits(row) }
		return slices.ContainsFunc(permits, applies) && !slices.ContainsFunc(forbids, applies)
	}}
}

func drawCondition(t *rapid.T, relations []string, depth int) rule {
	if depth == 0 || rapid.Bool().Draw(t, "is a relation") {
		name := rapid.SampledFrom(relations).Draw(t, "relation")
		text := "resource." + name + " == principal"
		if name == "watchers" {
			text = "resource.watchers.contains(principal)"
		}

		return rule{text, func(row membership) bool { return row[name] }}
	}

	a := drawCondition(t, relations, depth-1)
	b := drawCondition(t, relations, depth-1)
	return rapid.SampledFrom([]rule{
		{"(" + a.text + " || " + b.text + ")", func(row membership) bool { return a.permits(row) || b.permits(row) }},
		{"(" + a.text + " && " + b.text + ")", func(row membership) bool { return a.permits(row) && b.permits(row) }},
		{"!(" + a.text + ")", func(row membership) bool { return !a.permits(row) }},
	}).Draw(t, "operator")
}

// drawRows replaces all rows, and returns the keys of those that Ada may see.
func (b *bank) drawRows(t *rapid.T, seesAccount, seesBranch func(membership) bool) (accounts, branches []string) {
	user := rapid.SampledFrom([]string{"ada", "bea", ""})
	number := rapid.IntRange(0, 3)
	b.exec(`DELETE FROM {views}.accounts; DELETE FROM {views}.entries; DELETE FROM {views}.branches`)
	for i := range 6 {
		id := fmt.Sprint(i)
		owner := user.Draw(t, "owner")
		advisor := user.Draw(t, "advisor")
		watchers := rapid.SliceOfN(user, 0, 2).Draw(t, "watchers")
		b.exec(`INSERT INTO {views}.accounts VALUES ($1, nullif($2, ''), nullif($3, ''), $4, $5, $6)`,
			id, owner, advisor, watchers, fmt.Sprint(number.Draw(t, "branch")), number.Draw(t, "cents"))
		b.exec(`INSERT INTO {views}.entries SELECT $1, generate_series(1, $2::int)`, id, number.Draw(t, "entries"))
		if seesAccount(membership{
			"owner": owner == "ada", "advisor": advisor == "ada", "watchers": slices.Contains(watchers, "ada"),
		}) {
			accounts = append(accounts, id)
		}

		manager := user.Draw(t, "manager")
		b.exec(`INSERT INTO {views}.branches VALUES ($1, repeat('x', $2), nullif($3, ''))`, id, i%3, manager)
		if seesBranch(membership{"owner": manager == "ada"}) {
			branches = append(branches, id)
		}
	}

	return accounts, branches
}

// Each generated statement has the columns k (text) and n (int). A and B stand for other statements.
var (
	simpleStatements = []string{
		`SELECT id k, cents n FROM accounts`,
		`SELECT branch k, cents n FROM accounts WHERE id <> '2'`,
		`SELECT account k, amount n FROM entries`,
		`SELECT code k, length(city) n FROM branches`,
	}
	compoundStatements = []string{
		`SELECT a.k, a.n + b.n n FROM (A) a JOIN (B) b USING (k)`,
		`SELECT a.k, b.n FROM (A) a LEFT JOIN (B) b ON a.n >= b.n AND a.k <> b.k AND a.n = 1`,
		`SELECT k, coalesce(a.n, b.n) n FROM (A) a FULL JOIN (B) b USING (k)`,
		`SELECT k, sum(n)::int n FROM (A) a GROUP BY k HAVING count(*) < 3`,
		`SELECT max(k) k, count(*)::int n FROM (A) a`,
		`SELECT k, (SELECT sum(n)::int FROM (B) b) n FROM (A) a`,
		`SELECT k, n FROM (A) a WHERE k IN (SELECT k FROM (B) b)`,
		`SELECT k, n FROM (A) a WHERE NOT EXISTS (SELECT FROM (B) b WHERE b.n = a.n + 1)`,
		`SELECT k, coalesce(lead(n) OVER (ORDER BY k, n), 0) + (sum(n) OVER ())::int n FROM (A) a`,
		`SELECT a.k, top.n FROM (A) a, LATERAL (SELECT n FROM (B) b WHERE b.k >= a.k ORDER BY n DESC LIMIT 1) top`,
		`WITH c AS (A) SELECT k, n FROM c UNION SELECT k, n FROM (B) b`,
		`(A) EXCEPT ALL (B)`,
	}
)

func drawStatement(t *rapid.T, depth int) string {
	if depth == 0 || rapid.IntRange(0, depth).Draw(t, "is compound") == 0 {
		return rapid.SampledFrom(simpleStatements).Draw(t, "statement")
	}

	a := drawStatement(t, depth-1)
	b := drawStatement(t, depth-1)
	form := rapid.SampledFrom(compoundStatements).Draw(t, "form")
	return strings.NewReplacer("(A)", "("+a+")", "(B)", "("+b+")").Replace(form)
}
