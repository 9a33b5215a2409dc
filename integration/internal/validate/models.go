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
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Everything compares the log, the SQL read models, the history and the search with the expected orders, and checks the
// rules of the log. All events must already have been applied.
func Everything(ctx context.Context, target harness.Target, want model.Shop) error {
	log, err := ReadLog(ctx, target)
	if err != nil {
		return err
	}

	var errs []error
	report := func(name string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:\n%w", name, err))
		}
	}
	report("the log", log.Check())
	shop, err := log.Shop()
	report("orders folded from the log", errors.Join(err, diff(want, shop)))
	customers, err := log.Customers()
	report("customers folded from the log", errors.Join(err, diff(want.Customers(), customers)))
	report("SQL", SQL(ctx, target, want))
	report("history", log.history(ctx, target))
	report("search", Search(ctx, target, want))
	return errors.Join(errs...)
}

// diff compares two maps and lists the first differences.
func diff[V comparable](want, got map[string]V) error {
	report := &problems{}
	keys := maps.Clone(want)
	maps.Copy(keys, got)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		wantValue, wanted := want[key]
		gotValue, exists := got[key]
		switch {
		case !exists:
			report.add("%s is missing", key)
		case !wanted:
			report.add("%s should not exist: %+v", key, gotValue)
		case wantValue != gotValue:
			report.add("%s is %+v, want %+v", key, gotValue, wantValue)
		}
	}

	return report.join()
}

// queryByKey returns the rows of a query by their first column. scan returns the destinations for the other columns.
func queryByKey[V any](ctx context.Context, conn *pgx.Conn, sql string, scan func(*V) []any) (map[string]V, error) {
	found, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	out := map[string]V{}
	for found.Next() {
		var key string
		var value V
		if err := found.Scan(append([]any{&key}, scan(&value)...)...); err != nil {
			return nil, err
		}

		if _, ok := out[key]; ok {
			return nil, fmt.Errorf("%s exists twice", key)
		}

		out[key] = value
	}

	return out, found.Err()
}

// SQL compares the SQL read models with the expected orders.
func SQL(ctx context.Context, target harness.Target, want model.Shop) error {
	c, err := target.SQL(ctx)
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
	errs := []error{err, diff(want, orders)}
	customers, err := queryByKey(ctx, c,
		`SELECT id, orders::bigint, units::bigint, (100 * spent)::bigint,
		to_char(first_purchase AT TIME ZONE 'UTC', 'YYYY-MM-DD'),
		to_char(last_purchase AT TIME ZONE 'UTC', 'YYYY-MM-DD') FROM customers WHERE spent_currency = 'USD'`,
		func(c *model.Customer) []any { return []any{&c.Orders, &c.Units, &c.Cents, &c.FirstDay, &c.LastDay} })
	errs = append(errs, err, diff(want.Customers(), customers))
	days, err := queryByKey(ctx, c,
		`SELECT day::text, orders, units, revenue_cents FROM daily_sales WHERE currency = 'USD'`,
		func(d *model.Day) []any { return []any{&d.Orders, &d.Units, &d.Cents} })
	return errors.Join(append(errs, err, diff(want.Days(), days))...)
}

// history compares the history of all streams with the log. The history must contain every event with its position, and
// every outcome exactly once.
func (l *Log) history(ctx context.Context, target harness.Target) error {
	conn, err := target.SQL(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	type place struct {
		Type      string
		Partition int32
		Offset    int64
		Command   int64
	}
	want := map[string]place{}
	for i := range l.Events {
		e := &l.Events[i]
		command, err := e.Number("ce_commandoffset")
		if err != nil {
			return err
		}

		want[e.Aggregate+"/"+e.Headers["ce_id"]] = place{e.Headers["ce_type"], e.Partition, e.Offset, command}
	}

	got, err := queryByKey(ctx, conn,
		`SELECT aggregate || '/' || stream || '/' || version, type, partition, event_offset, command_offset
		FROM history_events WHERE aggregate IN ('order', 'customer')`,
		func(p *place) []any { return []any{&p.Type, &p.Partition, &p.Offset, &p.Command} })
	errs := []error{err, diff(want, got)}
	outcomes := map[string]string{}
	for i := range l.Outcomes {
		o := &l.Outcomes[i]
		key := fmt.Sprintf("%s/%d@%s", o.Aggregate, o.Partition, o.Headers["ce_commandoffset"])
		outcomes[key] = o.Headers["ce_causationid"]
	}

	// Wait for the outcomes here. Complete cannot wait for them, because only the log shows how many there are.
	err = poll.Try(30*time.Second, func() error {
		found, err := queryByKey(ctx, conn,
			`SELECT aggregate || '/' || partition || '@' || command_offset, command_id
			FROM history_outcomes WHERE aggregate IN ('order', 'customer')`,
			func(id *string) []any { return []any{id} })
		return errors.Join(err, diff(outcomes, found))
	})
	return errors.Join(append(errs, err)...)
}

// everyOrder is a search term that finds every order of the tests. Each order either contains the article "cd" or has a
// customer whose name starts with "cdnow".
const everyOrder = "cd"

// Search compares all orders that a search finds, page by page, with the expected ones.
func Search(ctx context.Context, target harness.Target, want model.Shop) error {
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
		if err := target.Get(ctx, path, func(b []byte) error { return json.Unmarshal(b, &page) }); err != nil {
			return err
		}

		for _, found := range page.Items {
			total, err := cents(found.Total.Amount, found.Total.Currency)
			if err != nil {
				return fmt.Errorf("order %s: %w", found.ID, err)
			}

			order := model.Order{Customer: found.Customer, Status: found.Status, Version: found.Version, Cents: total}
			for _, line := range found.Lines {
				order.Units += line.Quantity
			}

			if found.PaidAt != "" {
				order.Day = found.PaidAt[:len("1997-01-31")]
			}

			if _, ok := got[found.ID]; ok {
				return fmt.Errorf("order %s is on two pages", found.ID)
			}

			got[found.ID] = order
		}

		if page.Cursor == "" {
			return diff(want, got)
		}

		path = harness.Query("/v1/orders", append(query, "cursor", page.Cursor)...)
	}
}

// Complete returns an error until the read models contain all expected orders. It is cheap, so tests poll it before
// they call Everything.
func Complete(ctx context.Context, target harness.Target, want model.Shop) error {
	conn, err := target.SQL(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	sum := func(what, sql string, want int64) error {
		var n int64
		if err := conn.QueryRow(ctx, sql).Scan(&n); err != nil {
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
	if err := target.Get(ctx, path, func(b []byte) error { return json.Unmarshal(b, &found) }); err != nil {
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
	if err := target.Get(ctx, "/v1/sales/daily", func(b []byte) error {
		return json.Unmarshal(b, &sales)
	}); err != nil {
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

// statuses counts the orders by status.
func statuses(s model.Shop) map[string]int64 {
	out := map[string]int64{}
	for _, o := range s {
		out[o.Status]++
	}

	return out
}
