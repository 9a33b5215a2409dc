package validate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
)

// Everything compares the log, the SQL read models, the history and the search with the expected orders, and checks the
// rules of the log. All events must already have been applied.
func Everything(ctx context.Context, g harness.Target, want model.Shop) error {
	l, err := ReadLog(ctx, g)
	if err != nil {
		return err
	}

	var all []error
	report := func(name string, err error) {
		if err != nil {
			all = append(all, fmt.Errorf("%s:\n%w", name, err))
		}
	}
	report("the log", l.Check())
	shop, err := l.Shop()
	report("orders folded from the log", errors.Join(err, diff(want, shop)))
	customers, err := l.Customers()
	report("customers folded from the log", errors.Join(err, diff(want.Customers(), customers)))
	report("SQL", SQL(ctx, g, want))
	report("history", l.history(ctx, g))
	report("search", Search(ctx, g, want))
	return errors.Join(all...)
}

// diff compares two maps and lists the first differences.
func diff[V comparable](want, got map[string]V) error {
	p := &problems{}
	keys := maps.Clone(want)
	maps.Copy(keys, got)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		w, wanted := want[k]
		g, exists := got[k]
		switch {
		case !exists:
			p.add("%s is missing", k)
		case !wanted:
			p.add("%s should not exist: %+v", k, g)
		case w != g:
			p.add("%s is %+v, want %+v", k, g, w)
		}
	}

	return p.join()
}

// queryByKey returns the rows of a query by their first column.
func queryByKey[V any](ctx context.Context, c *pgx.Conn, sql string, scan func(*V) []any) (map[string]V, error) {
	found, err := c.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	out := map[string]V{}
	for found.Next() {
		var key string
		var v V
		if err := found.Scan(append([]any{&key}, scan(&v)...)...); err != nil {
			return nil, err
		}

		if _, ok := out[key]; ok {
			return nil, fmt.Errorf("%s exists twice", key)
		}

		out[key] = v
	}

	return out, found.Err()
}

// SQL compares the SQL read models with the expected orders.
func SQL(ctx context.Context, g harness.Target, want model.Shop) error {
	c, err := g.SQL(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }()
	orders, err := queryByKey(ctx, c, `SELECT id, customer, status, version,
			(SELECT sum((l->>'quantity')::bigint)::bigint FROM jsonb_array_elements(state->'lines') AS l),
			(100 * total)::bigint, coalesce(to_char(paid_at AT TIME ZONE 'UTC', 'YYYY-MM-DD'), '')
		FROM orders WHERE total_currency = 'USD'`, func(o *model.Order) []any {
		return []any{&o.Customer, &o.Status, &o.Version, &o.Units, &o.Cents, &o.Day}
	})
	all := []error{err, diff(want, orders)}
	customers, err := queryByKey(ctx, c,
		`SELECT id, orders::bigint, units::bigint, (100 * spent)::bigint,
		to_char(first_purchase AT TIME ZONE 'UTC', 'YYYY-MM-DD'),
		to_char(last_purchase AT TIME ZONE 'UTC', 'YYYY-MM-DD') FROM customers WHERE spent_currency = 'USD'`,
		func(c *model.Customer) []any { return []any{&c.Orders, &c.Units, &c.Cents, &c.FirstDay, &c.LastDay} })
	all = append(all, err, diff(want.Customers(), customers))
	days, err := queryByKey(ctx, c,
		`SELECT day::text, orders, units, revenue_cents FROM daily_sales WHERE currency = 'USD'`,
		func(d *model.Day) []any { return []any{&d.Orders, &d.Units, &d.Cents} })
	return errors.Join(append(all, err, diff(want.Days(), days))...)
}

// history compares the history of all streams with the log. The history must contain every event with its position, and
// every outcome exactly once.
func (l *Log) history(ctx context.Context, g harness.Target) error {
	c, err := g.SQL(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }()
	type place struct {
		Type      string
		Partition int32
		Offset    int64
		Command   int64
	}
	want := map[string]place{}
	for i := range l.Events {
		e := &l.Events[i]
		command, err := e.number("ce_commandoffset")
		if err != nil {
			return err
		}

		want[e.Aggregate+"/"+e.Headers["ce_id"]] = place{e.Headers["ce_type"], e.Partition, e.Offset, command}
	}

	got, err := queryByKey(ctx, c,
		`SELECT aggregate || '/' || stream || '/' || version, type, partition, event_offset, command_offset
		FROM history_events WHERE aggregate IN ('order', 'customer')`,
		func(p *place) []any { return []any{&p.Type, &p.Partition, &p.Offset, &p.Command} })
	all := []error{err, diff(want, got)}
	outcomes := map[string]string{}
	for i := range l.Outcomes {
		o := &l.Outcomes[i]
		key := fmt.Sprintf("%s/%d@%s", o.Aggregate, o.Partition, o.Headers["ce_commandoffset"])
		outcomes[key] = o.Headers["ce_causationid"]
	}

	// Only the log has the number of outcomes, so Complete cannot wait for them.
	err = harness.Until(30*time.Second, func() error {
		found, err := queryByKey(ctx, c,
			`SELECT aggregate || '/' || partition || '@' || command_offset, command_id
			FROM history_outcomes WHERE aggregate IN ('order', 'customer')`,
			func(id *string) []any { return []any{id} })
		return errors.Join(err, diff(outcomes, found))
	})
	return errors.Join(append(all, err)...)
}

// everyOrder is a search term that finds every order of the tests. Each order either contains the article "cd" or has a
// customer whose name starts with "cdnow".
const everyOrder = "cd"

// Search compares all orders that a search finds, page by page, with the expected ones.
func Search(ctx context.Context, g harness.Target, want model.Shop) error {
	got := model.Shop{}
	query := []string{"q", everyOrder, "sort", "id", "limit", "200"}
	for path := harness.Query("/v1/orders", query...); ; {
		var page struct {
			Items []struct {
				ID       string
				Version  int64
				Status   string
				Customer string
				Total    struct{ Amount, Currency string }
				PaidAt   string
				Lines    []struct{ Quantity int64 }
			}
			Cursor string
		}
		if err := g.Get(ctx, path, func(b []byte) error { return json.Unmarshal(b, &page) }); err != nil {
			return err
		}

		for _, found := range page.Items {
			total, err := cents(found.Total.Amount, found.Total.Currency)
			if err != nil {
				return fmt.Errorf("order %s: %w", found.ID, err)
			}

			o := model.Order{Customer: found.Customer, Status: found.Status, Version: found.Version, Cents: total}
			for _, line := range found.Lines {
				o.Units += line.Quantity
			}

			if found.PaidAt != "" {
				o.Day = found.PaidAt[:len("1997-01-31")]
			}

			if _, ok := got[found.ID]; ok {
				return fmt.Errorf("order %s is on two pages", found.ID)
			}

			got[found.ID] = o
		}

		if page.Cursor == "" {
			return diff(want, got)
		}

		path = harness.Query("/v1/orders", append(query, "cursor", page.Cursor)...)
	}
}

// Complete returns an error until the read models contain all expected orders. It is cheap, so tests poll it before
// they call Everything.
func Complete(ctx context.Context, g harness.Target, want model.Shop) error {
	c, err := g.SQL(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }()
	sum := func(what, sql string, want int64) error {
		var n int64
		if err := c.QueryRow(ctx, sql).Scan(&n); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if n != want {
			return fmt.Errorf("%s: %d of %d", what, n, want)
		}

		return nil
	}
	var versions, paid int64
	for _, o := range want {
		versions += o.Version
		if o.Day != "" {
			paid++
		}
	}

	err = errors.Join(
		sum("versions of orders", `SELECT coalesce(sum(version), 0)::bigint FROM orders`, versions),
		sum("orders of customers", `SELECT coalesce(sum(orders), 0)::bigint FROM customers`, paid),
		sum("orders of days", `SELECT coalesce(sum(orders), 0)::bigint FROM daily_sales`, paid),
		sum("events in history", `SELECT count(*) FROM history_events WHERE aggregate IN ('order', 'customer')`,
			versions+paid))
	if err != nil {
		return err
	}

	var found struct {
		Facets struct {
			Status []struct {
				Value string
				Count int64
			}
		}
	}
	path := harness.Query("/v1/orders", "q", everyOrder, "facets", "status", "limit", "1")
	if err := g.Get(ctx, path, func(b []byte) error { return json.Unmarshal(b, &found) }); err != nil {
		return err
	}

	got := map[string]int64{}
	for _, f := range found.Facets.Status {
		got[f.Value] = f.Count
	}

	if all := statuses(want); !maps.Equal(got, all) {
		return fmt.Errorf("a search counts %v, want %v", got, all)
	}

	var sales Sales
	if err := g.Get(ctx, "/v1/sales/daily", func(b []byte) error { return json.Unmarshal(b, &sales) }); err != nil {
		return err
	}

	if n := sales.Orders(); n != paid {
		return fmt.Errorf("the API's daily sales have %d orders, want %d", n, paid)
	}

	return nil
}

// Sales is the API's response with the daily sales.
type Sales struct{ Items []struct{ Orders int64 } }

// Orders returns the number of orders of all days.
func (s *Sales) Orders() (n int64) {
	for _, day := range s.Items {
		n += day.Orders
	}

	return n
}

func statuses(s model.Shop) map[string]int64 {
	out := map[string]int64{}
	for _, o := range s {
		out[o.Status]++
	}

	return out
}
