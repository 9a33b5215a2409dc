package decider

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Deleted is the event that deletes its stream. Only aggregates with the option [Deletable] have it. Projections,
// reactors, subscribers and outbound topics handle it like any other event. They receive it from the deletable
// aggregates whose other events they handle or, if there are none, from all deletable aggregates.
type Deleted = cqrsflowv1.Deleted

// Deletable allows the aggregate's handlers to return [Delete]. Each custom projection with handlers for events of the
// aggregate must then also handle [Deleted], or the application does not start. Once a stream has been deleted, the
// option must stay.
func Deletable() Option {
	return optionFunc(func(d *definition) { d.typ.Deletable = true })
}

// Delete returns the event that deletes the handler's stream. It must be the last event of the decision, and the
// aggregate needs the option [Deletable]. A deletion cannot be undone:
//
//   - The stream's row, search document, history and past states are no longer served.
//   - Its unique values become free, and its deadlines end.
//   - Its personal data is erased, because cqrsflow records [ForgetAll] before the deletion.
//   - Its ID stays taken. Further commands are rejected with the code "stream_deleted".
//
// The stream's events stay in Kafka and in backups, and consumers still receive all of them. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/deleting-streams.md.
func Delete() *Deleted { return &Deleted{} }

// addDeletion adds the event that deletes a stream, if the aggregate is deletable.
func (d *definition) addDeletion() {
	// With any other handler, a replay would bring deleted streams back.
	if _, handled := d.events[aggregates.DeletedType]; handled {
		d.addMistake("cqrsflow applies %s itself: replace its handler by decider.Deletable()", aggregates.DeletedType)
	}

	if !d.typ.Deletable {
		return
	}

	deleted := &Deleted{}
	d.typ.Messages[aggregates.DeletedType] = deleted.ProtoReflect().Type()
	d.events[aggregates.DeletedType] = eventHandler{
		Entry: aggregates.Current(deleted),
		apply: func(state, _ any) { aggregates.SetDeleted(state.(proto.Message)) },
	}
}
