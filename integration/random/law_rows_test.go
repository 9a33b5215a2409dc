//go:build integration || full

package random_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// checkOwnWrite requires that a statement has entries with the refs.
func checkOwnWrite(statement []byte, refs ...string) error {
	var entries []bank.Entry
	if err := json.Unmarshal(statement, &entries); err != nil {
		return lawRows.violated("the statement is %s: %v", statement, err)
	}

	for _, ref := range refs {
		if !slices.ContainsFunc(entries, func(e bank.Entry) bool { return e.Ref == ref }) {
			return lawRows.violated("a query with the position of a transfer lacks %s", ref)
		}
	}

	return nil
}

// checkRows compares the custom query, the table, the lists and the history with the model.
func (r *run) checkRows(f facts, log eventLog) error {
	m := model{facts: f, log: log, schemaVersion: r.deployed().release.schemaVersion}
	errs := []error{r.checkPayouts(m)}
	for i, p := range r.processes {
		for _, tenant := range bank.Tenants {
			errs = append(errs, r.checkStatement(m, p, tenant), r.checkTurnover(m, p, tenant))
		}

		for _, id := range accounts {
			s := account(bank.Tenants[i%len(bank.Tenants)], id)
			errs = append(errs, r.checkAccount(m, p, s), r.checkHistory(m, p, s))
		}
	}

	return errors.Join(errs...)
}

func (r *run) checkStatement(m model, p *process, tenant string) error {
	var got []bank.Entry
	if err := r.query(p, tenant, "/v1/statement", &got); err != nil {
		return err
	}

	var want []bank.Entry
	for _, id := range slices.Sorted(slices.Values(append(slices.Clone(accounts), bank.InterestAccount))) {
		want = append(want, m.entries(account(tenant, id))...)
	}

	own, err := r.readOwnStatement(p, tenant)
	if err != nil {
		return err
	}

	return errors.Join(m.compareEntries("the statement of "+tenant, got, want),
		m.compareEntries("the statement of a user of "+tenant, own, m.entries(account(tenant, accounts[0]))))
}

// checkTurnover reads all pages of the table.
func (r *run) checkTurnover(m model, p *process, tenant string) error {
	got, want := map[int32]int{}, map[int32]int{}
	for _, id := range append(slices.Clone(accounts), bank.InterestAccount) {
		for _, entry := range m.entries(account(tenant, id)) {
			want[entry.Amount]++
		}
	}

	for path := "/v1/turnover"; path != ""; {
		var page struct {
			Items []struct {
				Amount  int32
				Entries int
			}
			Cursor string
		}
		if err := r.query(p, tenant, path, &page); err != nil {
			return err
		}

		for _, row := range page.Items {
			got[row.Amount] += row.Entries
		}

		path = ""
		if page.Cursor != "" {
			path = "/v1/turnover?cursor=" + url.QueryEscape(page.Cursor)
		}
	}

	if !maps.Equal(got, want) {
		return lawRows.unmet("the turnover of %s is %v, want %v", tenant, got, want)
	}

	return nil
}

// readOwnStatement queries the statement as the user who may see only the first account. An entry of another account
// ends the run.
func (r *run) readOwnStatement(p *process, tenant string) (entries []bank.Entry, err error) {
	resp, err := r.attempt(p, request{tenant: tenant, user: accounts[0], method: http.MethodGet, path: statementPath})
	if err := requireOK(statementPath, resp, err); err != nil {
		return nil, lawRows.unmet("%v", err)
	}

	err = json.Unmarshal(resp.Body, &entries)
	if slices.ContainsFunc(entries, func(e bank.Entry) bool { return e.Account != accounts[0] }) {
		r.abort(lawRows.violated("the user %s of %s sees other accounts: %s", accounts[0], tenant, resp.Body))
	}

	return entries, err
}

func (r *run) checkAccount(m model, p *process, s stream) error {
	var got accountRow
	if err := r.query(p, s.tenant, s.path(), &got); err != nil {
		return err
	}

	want, err := m.accountRow(s)
	if err == nil && got != want {
		return lawRows.unmet("the row of %v is %+v, want %+v", s, got, want)
	}

	return err
}

// checkHistory also shows that the keys of all names exist, because the history is decrypted when it is read.
func (r *run) checkHistory(m model, p *process, s stream) error {
	var got []bank.Entry
	for after := 0; after < len(m.log[s]); {
		var page struct {
			Items []struct {
				Type string
				Data struct {
					Ref    string
					Amount int32
					Person struct{ Name string }
				}
			}
		}
		path := fmt.Sprintf("%s/events?limit=200&after=%d", s.path(), after)
		if err := r.query(p, s.tenant, path, &page); err != nil {
			return err
		}
		if len(page.Items) == 0 {
			return lawRows.unmet("the history of %v has %d events, want %d", s, after, len(m.log[s]))
		}

		after += len(page.Items)
		for _, item := range page.Items {
			data := item.Data
			entry := bank.Entry{
				Account: s.id, Ref: data.Ref, Amount: data.Amount, Name: data.Person.Name,
				SchemaVersion: m.schemaVersion,
			}
			switch item.Type {
			case "bank.v1.Credited":
				got = append(got, entry)
			case "bank.v1.Debited":
				entry.Amount = -entry.Amount
				got = append(got, entry)
			}
		}
	}

	return m.compareEntries(fmt.Sprint("the history of ", s), got, m.entries(s))
}

// checkPayouts reads the list's view, as docs/format/sql.md describes it.
func (r *run) checkPayouts(m model) error {
	conn, err := r.target().SQL(r.ctx)
	if err != nil {
		return err
	}
	defer conn.Close(r.ctx)

	got := map[stream]payoutRow{}
	s := stream{aggregate: "payout"}
	var row payoutRow
	rows, _ := conn.Query(r.ctx, `
		SELECT tenant, id, version, state ? 'closesAt', coalesce(state->'payer'->>'name', '') FROM all_payouts`)
	_, err = pgx.ForEachRow(rows, []any{&s.tenant, &s.id, &row.version, &row.open, &row.payer}, func() error {
		got[s] = row
		return nil
	})
	if err != nil {
		return err
	}

	for s := range m.log {
		if s.aggregate != "payout" {
			continue
		}

		if want := m.payoutRow(s); !m.samePayout(s, got[s], want) {
			return lawRows.unmet("the row of %v is %+v, want %+v", s, got[s], want)
		}
		if err := r.checkDeletion(m, s); err != nil {
			return err
		}

		delete(got, s)
	}

	if len(got) > 0 {
		return lawRows.unmet("the payouts %v have rows, but no events", got)
	}

	return nil
}

// checkDeletion requires that a deleted payout has no history and no past state.
func (r *run) checkDeletion(m model, s stream) error {
	if !m.isDeleted(s) {
		return nil
	}

	for i, path := range []string{s.path() + "/events", s.path() + "/state?version=1"} {
		read := request{tenant: s.tenant, method: http.MethodGet, path: path}
		resp, err := r.attempt(r.processes[i%processCount], read)
		if err != nil || resp.Status != http.StatusNotFound {
			return lawRows.unmet("%s of the deleted %v has the response %v (%v), want 404", path, s, resp, err)
		}
	}

	return nil
}

// query reads JSON as the admin of a tenant.
func (r *run) query(p *process, tenant, path string, into any) error {
	resp, err := r.attempt(p, request{tenant: tenant, method: http.MethodGet, path: path})
	if err := requireOK(path, resp, err); err != nil {
		return lawRows.unmet("%v", err)
	}

	return json.Unmarshal(resp.Body, into)
}
