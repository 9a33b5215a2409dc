package main

import (
	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// turnover counts the entries with each amount, so the streams of all partitions change the same rows.
func turnover() table.Table[*bankv1.Turnover] {
	type rows = table.Rows[*bankv1.Turnover]
	return table.New[*bankv1.Turnover]("turnover",
		table.Key("amount"), table.SchemaVersion(version(bank.SchemaVersionEnv))).
		On(func(r rows, _ *event.Recorded, e *bankv1.Debited) {
			r.At(&bankv1.Turnover{Amount: -e.Amount}).Entries++
		}).
		On(func(r rows, _ *event.Recorded, e *bankv1.Credited) {
			r.At(&bankv1.Turnover{Amount: e.Amount}).Entries++
		})
}
