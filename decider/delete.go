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
// option must stay. After a rollback to a release without the option, deleted streams stay deleted, but that release
// cannot read their last event.
//
// A projection with Apply needs the handler for [Deleted] in On, too. If it reads several deletable aggregates, the
// handler must check the event's Aggregate.
func Deletable() Option {
	return optionFunc(func(d *definition) { d.typ.Deletable = true })
}

// Delete returns the event that deletes the handler's stream. It must be the last event of the decision, and the
// aggregate needs the option [Deletable]. A deletion cannot be undone:
//
//   - The stream's row, search document, history and past states are no longer served. Its documents in an index of
//     events are removed even if an earlier event of the stream is still a dead letter.
//   - Its unique values become free, and its deadlines end.
//   - Its personal data is erased, because cqrsflow records [ForgetAll] before the deletion.
//   - Its ID stays taken. Further commands are authorized against the empty state, and then rejected with the code
//     "stream_deleted". A step of a transaction is rejected with the same code.
//   - A sender who is logged in can still read the outcome of an earlier command, without a state. An accepted command
//     can be repeated within the deduplication window.
//
// The stream's events stay in Kafka, in backups and in the history's tables, and consumers still receive all of them.
// Other copies last for a time:
//
//   - The commands and outcomes topics have commands and states in clear text until their retention ends. The history
//     keeps outcomes for ever, but those without events only for history.rejection_retention.
//   - The snapshots topic and the local stores have earlier states until they are compacted or rebuilt.
//   - A retired version of a read model or a search index keeps its rows until `cqrsflow projection drop`, or until the
//     next rebuild unless it belongs to a release that was rolled back.
//   - The finished jobs of subscribers have the stream's ID, its event types and errors, but no event data, for seven
//     days.
//   - Outbound topics, and whatever subscribers have copied, keep their data until you remove it.
//
// A deletion does not shorten rebuilds. In SQL, only the history's views whose names end in _with_deleted show the
// events. A subscriber can still read the earlier states of the stream, with query.AtVersion. An Elasticsearch index
// needs no handler for [Deleted]. For reactors and outbound topics, prefer an event of your own before the deletion.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/decisions.md#delete-a-stream.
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
