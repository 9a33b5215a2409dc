package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// drain waits until the list and the history reflect all commands that were published. For that, it places one more
// order in each partition, because every program keeps the order of a partition. It returns the IDs of these orders.
func (p *pipeline) drain(ctx context.Context) ([]string, error) {
	const slowestRate = 500 // commands per second
	limit := 3*time.Minute + time.Duration((p.placed+p.paid)/slowestRate)*time.Second
	waitCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	var orders []string
	for _, c := range onePerPartition(p.newSeries(), p.program.partitions) {
		p.send(ctx, p.immediate, c)
		orders = append(orders, c.order)
	}

	query := `SELECT (SELECT count(*) FROM ` + p.list + ` WHERE id = ANY ($1)) +
		(SELECT count(*) FROM ` + p.history + ` WHERE stream = ANY ($1) AND ` + p.streamFilter + `)`
	err := poll(waitCtx, func() (bool, error) {
		var rows int
		err := p.db.QueryRow(waitCtx, query, orders).Scan(&rows)
		if isMissingTable(err) {
			return false, nil // cqrsflow creates its tables when it starts
		}

		return rows == 2*len(orders), err
	})
	if err != nil {
		return nil, fmt.Errorf("wait for the last rows: %w", err)
	}

	return orders, nil
}

func isMissingTable(err error) bool {
	const undefinedTable = "42P01"
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Code == undefinedTable
}

// countIndexes returns the numbers of indexes of the list and of the history.
func (p *pipeline) countIndexes(ctx context.Context) (list, history int, err error) {
	err = p.db.QueryRow(ctx, `SELECT count(*) FILTER (WHERE indrelid = $1::text::regclass),
		count(*) FILTER (WHERE indrelid = $2::text::regclass) FROM pg_index WHERE indisvalid`,
		p.list, p.history).Scan(&list, &history)
	return list, history, err
}

// awaitIndexes waits until the tables have their indexes. cqrsflow creates them when a read model has first caught up,
// and would otherwise write a backlog faster than it can in everyday operation.
func (p *pipeline) awaitIndexes(ctx context.Context) error {
	if p.list == peerList {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	for previous := 0; ; {
		list, history, err := p.countIndexes(ctx)
		if err == nil && min(list, history) > 1 && list+history == previous {
			return nil
		}
		if err == nil {
			err = sleep(ctx, time.Second)
		}
		if err != nil {
			return fmt.Errorf("wait for the indexes: %w", err)
		}

		previous = list + history
	}
}

// verifyRows checks that each order has the right row, and that the history has one row for each accepted command.
func (p *pipeline) verifyRows(ctx context.Context) error {
	return p.verifyRowsAfter(ctx, func() error { return nil })
}

// verifyRowsAfter calls wait, and then checks the rows that the tables had before that call.
func (p *pipeline) verifyRowsAfter(ctx context.Context, wait func() error) error {
	conn, err := pgx.Connect(ctx, p.database.String()) // p.db does not scan tables
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	if _, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT"); err != nil {
		return err
	}

	if err := wait(); err != nil {
		return err
	}

	type counts struct{ Orders, Placed, Paid, Events int }
	var got counts
	err = conn.QueryRow(ctx, `SELECT count(*),
			count(*) FILTER (WHERE is_right AND version = 1 AND status = 'placed'),
			count(*) FILTER (WHERE is_right AND version = 2 AND status = 'paid'),
			(SELECT count(*) FROM `+p.history+`)
		FROM (SELECT version, lower(status) AS status,
			total = $1::numeric AND customer = 'c-' || CASE length(id)
				WHEN 36 THEN ('x' || right(id, 8))::bit(32)::int ELSE split_part(id, '-', 2)::int END % $2 AS is_right
			FROM `+p.orders+` OFFSET 0) orders`,
		orderTotal, customers).Scan(&got.Orders, &got.Placed, &got.Paid, &got.Events)
	if err != nil {
		return fmt.Errorf("check the rows: %w", err)
	}

	want := counts{Orders: p.placed, Placed: p.placed - p.paid, Paid: p.paid, Events: p.placed + p.paid}
	if got != want {
		return fmt.Errorf("the tables have the rows %+v, but should have %+v", got, want)
	}

	return nil
}

// emptyPeerTables removes the rows of a peer's warm-up, which would make its indexes larger than those of cqrsflow.
func (p *pipeline) emptyPeerTables(ctx context.Context) error {
	p.placed = 0
	p.paid = 0
	_, err := p.db.Exec(ctx, "TRUNCATE "+p.list+", "+p.history)
	return err
}
