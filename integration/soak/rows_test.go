//go:build integration || full

package soak_test

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// listed has an empty state of each aggregate type with a list.
var listed = map[string]proto.Message{
	"student": &schoolv1.Student{},
	"course":  &schoolv1.Course{},
	"wallet":  &schoolv1.Wallet{},
	"invoice": &schoolv1.Invoice{},
	"order":   &orderv1.OrderState{},
}

// rows is the content of the read models.
type rows struct {
	lists  map[stream]listRow
	roster map[seat]seatRow
	// history is the number of each stream's events in the history.
	history map[stream]int64
}

type listRow struct {
	version int64
	state   proto.Message
}

func (r listRow) String() string { return fmt.Sprintf("version %d {%v}", r.version, r.state) }

// seat is the key of a row of the roster.
type seat struct {
	course  stream
	student string
}

type seatRow struct{ Title, Name, Teachers string }

// checkCurrentRows compares the read models with a model that has replayed the current log.
func checkCurrentRows(ctx context.Context, target harness.Target, in inputs) error {
	decisions, err := readEvents(ctx, target)
	if err != nil {
		return err
	}

	replayed, err := replayLog(in, decisions)
	if err != nil {
		return err
	}

	got, err := readRows(ctx, target)
	if err != nil {
		return err
	}

	return checkRows(got, replayed.rows())
}

func checkRows(got, want rows) error {
	sameRow := func(a, b listRow) bool { return a.version == b.version && proto.Equal(a.state, b.state) }
	return errors.Join(
		compareMaps("the lists", got.lists, want.lists, sameRow),
		compareMaps("the roster", got.roster, want.roster, equal),
		compareMaps("the history", got.history, want.history, equal))
}

// rows returns the content that the read models must have.
func (r *replay) rows() rows {
	lists := map[stream]listRow{}
	for s, state := range r.model.states {
		if listed[s.aggregate] != nil {
			lists[s] = listRow{r.versions[s], state}
		}
	}

	return rows{lists: lists, roster: r.model.roster(), history: r.versions}
}

// roster returns the roster of the second release, whose titles are in upper case.
func (m *model) roster() map[seat]seatRow {
	roster := map[seat]seatRow{}
	for s := range m.states {
		student := stateOf[*schoolv1.Student](m, s)
		for _, id := range student.GetCourses() {
			key := seat{s.sibling("course", id), s.id}
			course := stateOf[*schoolv1.Course](m, key.course)
			roster[key] = seatRow{strings.ToUpper(course.Title), student.Name, strings.Join(course.Teachers, ",")}
		}
	}

	return roster
}

// readRows reads the views that docs/format/sql.md describes.
func readRows(ctx context.Context, target harness.Target) (rows, error) {
	conn, err := target.SQL(ctx)
	if err != nil {
		return rows{}, err
	}
	defer conn.Close(ctx)

	got := rows{lists: map[stream]listRow{}, roster: map[seat]seatRow{}, history: map[stream]int64{}}
	for aggregate := range listed {
		if err := got.readList(ctx, conn, aggregate); err != nil {
			return rows{}, err
		}
	}

	tenants := map[string]bool{}
	for s := range got.lists {
		tenants[s.tenant] = true
	}

	for tenant := range tenants {
		if err := got.readRoster(ctx, conn, tenant); err != nil {
			return rows{}, err
		}
	}

	return got, got.readHistory(ctx, conn)
}

func (r rows) readList(ctx context.Context, conn *pgx.Conn, aggregate string) error {
	s := stream{aggregate: aggregate}
	var version int64
	var text []byte
	result, _ := conn.Query(ctx, `SELECT tenant, id, version, state::text FROM all_`+aggregate+`s`)
	_, err := pgx.ForEachRow(result, []any{&s.tenant, &s.id, &version, &text}, func() error {
		state := proto.Clone(listed[aggregate])
		r.lists[s] = listRow{version, state}
		return protojson.Unmarshal(text, state)
	})
	return err
}

func (r rows) readRoster(ctx context.Context, conn *pgx.Conn, tenant string) error {
	if _, err := conn.Exec(ctx, `SELECT set_config('cqrsflow.tenant', $1, false)`, tenant); err != nil {
		return err
	}

	key := seat{course: stream{tenant: tenant, aggregate: "course"}}
	var row seatRow
	result, _ := conn.Query(ctx, `SELECT course, student, title, name, array_to_string(teachers, ',') FROM roster`)
	_, err := pgx.ForEachRow(result, []any{&key.course.id, &key.student, &row.Title, &row.Name, &row.Teachers},
		func() error {
			r.roster[key] = row
			return nil
		})
	return err
}

func (r rows) readHistory(ctx context.Context, conn *pgx.Conn) error {
	var s stream
	var events int64
	result, _ := conn.Query(ctx, `SELECT tenant, aggregate, stream, count(*) FROM all_history_events GROUP BY 1, 2, 3`)
	_, err := pgx.ForEachRow(result, []any{&s.tenant, &s.aggregate, &s.id, &events}, func() error {
		r.history[s] = events
		return nil
	})
	return err
}

// compareMaps returns an error with one of the differences between two maps.
func compareMaps[K comparable, V any](name string, got, want map[K]V, same func(V, V) bool) error {
	for key, wanted := range want {
		value, ok := got[key]
		if !ok {
			return fmt.Errorf("%s: %v is missing, want %v", name, key, wanted)
		}
		if !same(value, wanted) {
			return fmt.Errorf("%s: %v is %v, want %v", name, key, value, wanted)
		}
	}

	for key, value := range got {
		if _, ok := want[key]; !ok {
			return fmt.Errorf("%s: %v is %v, want nothing", name, key, value)
		}
	}

	return nil
}

func equal[V comparable](a, b V) bool { return a == b }
