package school

import (
	"context"
	"embed"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

//go:embed *.sql
var migrations embed.FS

// Roster joins students and courses. The SQL never mentions the tenant (the organisation), because each statement sees
// only the rows of the event's or the caller's tenant.
var Roster = projection.Spec{
	Name: "roster", SchemaVersion: 2, Migrations: migrations, On: rosterHandlers,
	// The condition that the caller teaches the course of a row in the view roster.
	Relations: map[string]map[string]string{"roster": {"teachers": "$user = ANY (teachers)"}},
}

var rosterHandlers = []projection.Handler{
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.StudentRegistered) {
		q.Queue(`INSERT INTO person (id, name) VALUES ($1, $2)`, e.Stream, body.Name)
	}),
	// An erased student keeps the seats, without a name. The empty subject stands for the student's own stream.
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *decider.Forgotten) {
		if body.Covers("") {
			q.Queue(`UPDATE person SET name = '' WHERE id = $1`, e.Stream)
		}
	}),
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.CourseOpened) {
		q.Queue(`INSERT INTO offer (id, title) VALUES ($1, $2)`, e.Stream, body.Title)
	}),
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.TeacherAdded) {
		q.Queue(`UPDATE offer SET teachers = array_append(teachers, $2) WHERE id = $1`, e.Stream, body.Teacher)
	}),
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.TeacherRemoved) {
		q.Queue(`UPDATE offer SET teachers = array_remove(teachers, $2) WHERE id = $1`, e.Stream, body.Teacher)
	}),
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.CourseJoined) {
		q.Queue(`INSERT INTO seat (course, student, since) VALUES ($1, $2, $3)`, body.Course, e.Stream, e.Time)
	}),
	projection.On(func(q *pgx.Batch, e *event.Recorded, body *schoolv1.CourseLeft) {
		q.Queue(`DELETE FROM seat WHERE course = $1 AND student = $2`, body.Course, e.Stream)
	}),
}

// Seat is a line of a roster.
type Seat struct {
	Title   string    `json:"title"`
	Student string    `json:"student"`
	Name    string    `json:"name"`
	Since   time.Time `json:"since"`
}

// RosterOfCourse lists the students of a course. Teachers get only the students of their own courses.
var RosterOfCourse = query.Spec[[]Seat]{
	Path:    "/v1/rosters/{id}",
	Model:   Roster.Name,
	Summary: "List who takes a course.",
	// Teachers may call it, and the view then contains only their rows.
	Relations: []string{"teachers"},
	Handle: func(ctx context.Context, r *query.Request) ([]Seat, error) {
		// If Query fails, pgx returns the error when the rows are collected.
		rows, _ := r.Tx.Query(ctx, `SELECT title, student, name, since FROM roster
			WHERE course = $1 ORDER BY since, student`, r.Path["id"])
		return pgx.CollectRows(rows, pgx.RowToStructByPos[Seat])
	},
}
