package shop

import (
	"strings"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protojson"
)

// History collects rows of peer.events, by column.
type History struct {
	streams, types, commands []string
	versions                 []int64
	times                    []time.Time
	data                     [][]byte
}

// Add adds the row of an event.
func (h *History) Add(stream string, version int64, eventType string, at time.Time, data []byte, command string) {
	h.streams = append(h.streams, stream)
	h.versions = append(h.versions, version)
	h.types = append(h.types, eventType)
	h.times = append(h.times, at)
	h.data = append(h.data, data)
	h.commands = append(h.commands, command)
}

const insertEvents = `INSERT INTO peer.events
	SELECT * FROM unnest($1::text[], $2::bigint[], $3::text[], $4::timestamptz[], $5::bytea[], $6::text[])`

// Queue queues one statement for all rows. It fails if one of them exists.
func (h *History) Queue(b *pgx.Batch) { h.queue(b, insertEvents) }

// QueueUnlessPresent queues one statement for all rows. It keeps the rows that exist.
func (h *History) QueueUnlessPresent(b *pgx.Batch) {
	h.queue(b, insertEvents+` ON CONFLICT DO NOTHING`)
}

func (h *History) queue(b *pgx.Batch, statement string) {
	b.Queue(statement, h.streams, h.versions, h.types, h.times, h.data, h.commands)
}

// List collects rows of peer.orders, by column.
type List struct {
	ids, customers, statuses, totals, states, words []string
	versions                                        []int64
	placed                                          []time.Time
	paid                                            []*time.Time
}

// Add adds the row of an order that exists. Each order may be added once.
func (l *List) Add(o *Order) error {
	s := &o.State
	state, err := protojson.Marshal(s)
	if err != nil {
		return err
	}
	var paid *time.Time
	if s.PaidAt != nil {
		paid = new(s.PaidAt.AsTime())
	}
	text := o.ID + " " + s.Customer
	for _, line := range s.Lines {
		text += " " + line.GetSku() + " " + line.GetName()
	}

	l.ids = append(l.ids, o.ID)
	l.versions = append(l.versions, o.Version)
	l.customers = append(l.customers, s.Customer)
	l.statuses = append(l.statuses, strings.TrimPrefix(s.Status.String(), "ORDER_STATUS_"))
	l.totals = append(l.totals, s.Total.GetAmount())
	l.states = append(l.states, string(state))
	l.placed = append(l.placed, s.PlacedAt.AsTime())
	l.paid = append(l.paid, paid)
	l.words = append(l.words, strings.Map(wordRune, text))

	return nil
}

func wordRune(r rune) rune {
	if unicode.IsLetter(r) || unicode.IsDigit(r) {
		return unicode.ToLower(r)
	}

	return ' '
}

// Queue queues one statement for all rows. A row is never replaced by an older version.
func (l *List) Queue(b *pgx.Batch) {
	b.Queue(`INSERT INTO peer.orders AS o
		SELECT id, version, customer, status, total::numeric, placed, paid, now(), now(), state::jsonb, words::tsvector
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::text[], $5::text[], $6::timestamptz[], $7::timestamptz[],
			$8::text[], $9::text[]) t(id, version, customer, status, total, placed, paid, state, words)
		ON CONFLICT (id) DO UPDATE SET version = excluded.version, status = excluded.status, paid_at = excluded.paid_at,
			updated_at = now(), state = excluded.state
		WHERE o.version < excluded.version`,
		l.ids, l.versions, l.customers, l.statuses, l.totals, l.placed, l.paid, l.states, l.words)
}
