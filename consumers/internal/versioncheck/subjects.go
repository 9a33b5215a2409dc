package versioncheck

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// subject is a part of the program whose results have digests.
type subject struct {
	number number
	// keys identify the stored data that the part would continue to use.
	keys []string
	// aggregates names the aggregate types or boundaries that the part reads. If it is empty, the part reads all.
	aggregates []string
	// versions are those of a custom projection or index that the keys identify.
	versions modelVersions
	// model is nil unless the part is a custom projection.
	model readmodel.ReadModel
	// compute returns the results for streams that it reads. If it fails at one of them, the error is a *streamError.
	compute func(context.Context, []*stream) (output, error)
}

// reads reports whether the results depend on a stream.
func (s subject) reads(address event.Address) bool {
	isOwn := func(name string) bool { return name == address.Aggregate || name == address.Boundary }
	return len(s.aggregates) == 0 || slices.ContainsFunc(s.aggregates, isOwn)
}

// streamError means that the application's code has failed at an event of a stream.
type streamError struct {
	address event.Address
	err     error
}

func (e *streamError) Error() string { return fmt.Sprintf("%s: %v", e.address, e.err) }

// subjects returns the parts that have stored data.
func (p Program) subjects(ctx context.Context, db pg.DB) ([]subject, error) {
	versions, err := readVersions(ctx, db)
	if err != nil {
		return nil, err
	}

	keysOf := func(name string, schemaVersion int) (keys []string) {
		for _, version := range versions.continuedBy(name, schemaVersion) {
			keys = append(keys, name+"/"+version.ID)
		}

		return keys
	}

	var all []subject
	for _, typ := range p.Types {
		derive := func(_ event.StreamID, state any) (document, error) { return stateDocument(typ, state) }
		all = append(all, subject{
			number:     stateNumber(typ),
			keys:       []string{fmt.Sprintf("states of %s/%d", typ.Name, typ.Version)},
			aggregates: []string{typ.Name},
			compute:    fromStates(derive),
		})
	}

	for _, list := range p.Lists {
		derive := func(id event.StreamID, state any) (document, error) { return listDocument(list.Type, id, state) }
		all = append(all, subject{
			number:     listNumber(list),
			keys:       keysOf(list.Name(), list.SchemaVersion()),
			aggregates: []string{list.Type.Name},
			compute:    fromStates(derive),
		})
	}

	for _, index := range p.Indexes {
		model := index.Model.(readmodel.CustomIndex)
		version := model.OwnSchemaVersion() / readmodel.IndexVersionUnit
		n := number{owner: "the index " + model.Name(), option: "Version", value: version, rank: customRank}
		if index.Raw { // An index of states reads its list's aggregate type first.
			n.aggregate = index.Aggregates[0]
		}

		all = append(all, subject{
			number:     n,
			keys:       keysOf(model.Name(), model.SchemaVersion()),
			aggregates: index.Aggregates,
			versions:   versions.continuedBy(model.Name(), model.SchemaVersion()),
			compute:    fromIndex(index, model),
		})
	}

	for _, custom := range p.Projections {
		model := custom.Model
		owner := "the projection " + model.Name()
		all = append(all, subject{
			number:     number{owner: owner, option: "SchemaVersion", value: model.SchemaVersion(), rank: customRank},
			keys:       keysOf(model.Name(), model.SchemaVersion()),
			aggregates: custom.Aggregates,
			versions:   versions.continuedBy(model.Name(), model.SchemaVersion()),
			model:      model,
			compute:    scratch{db, custom}.compute,
		})
	}

	return slices.DeleteFunc(all, func(s subject) bool { return len(s.keys) == 0 }), nil
}

// fromStates returns the function subject.compute for a document that is derived from the state of each stream.
func fromStates(derive func(event.StreamID, any) (document, error)) func(context.Context, []*stream) (output, error) {
	return func(_ context.Context, streams []*stream) (output, error) {
		return eachStream(streams, func(s *stream) ([]document, error) {
			state, err := s.fold()
			if err != nil {
				return nil, err
			}

			doc, err := derive(s.address.Stream, state)
			return []document{doc}, err
		})
	}
}

// fromIndex returns the function subject.compute of a custom index.
func fromIndex(
	selection readmodel.Projection, index readmodel.CustomIndex,
) func(context.Context, []*stream) (output, error) {
	return func(_ context.Context, streams []*stream) (output, error) {
		viewOf := func(address event.Address) (view any, isKnown bool) {
			i := slices.IndexFunc(streams, func(s *stream) bool { return s.address == address })
			if i < 0 {
				return nil, false
			}

			state, err := streams[i].fold()
			if err != nil {
				return nil, false
			}

			return streams[i].typ.View(state), true
		}

		return eachStream(streams, func(s *stream) (docs []document, err error) {
			events, err := s.eventsFor(selection)
			if err != nil || len(events) == 0 {
				return nil, err
			}

			texts, err := index.DocumentsOf(events, viewOf)
			if err != nil {
				return nil, err
			}

			docs = make([]document, len(texts))
			for i, text := range texts {
				if docs[i], err = parseDocument(text); err != nil {
					return nil, err
				}
			}

			return docs, nil
		})
	}
}

// eachStream collects the documents of all streams.
func eachStream(streams []*stream, documentsOf func(*stream) ([]document, error)) (output, error) {
	out := output{}
	for _, s := range streams {
		docs, err := usercode.CatchResult(func() ([]document, error) { return documentsOf(s) })
		if err != nil {
			return nil, &streamError{s.address, err}
		}

		for i, doc := range docs {
			key := s.address.String() + " " + strconv.Itoa(i)
			out.field("the set of documents").add(key, "true")
			for name, value := range doc {
				out.field(describeField(name)).add(key, value)
			}
		}
	}

	return out, nil
}

func (s *stream) decode(e *event.Envelope) (any, error) {
	return usercode.CatchResult(func() (any, error) { return s.typ.Codec.DecodeEvent(e) }) // An upcaster can panic.
}

// fold returns the state after the events of the sample.
func (s *stream) fold() (state any, err error) {
	state = s.typ.Initial()
	for i := range s.events {
		if state, err = s.typ.Replay(state, &s.events[i]); err != nil {
			return nil, err
		}
	}

	return state, nil
}

// eventsFor returns the events that a runner would pass to a projection.
func (s *stream) eventsFor(p readmodel.Projection) (events []event.Recorded, err error) {
	wants := p.Wants[s.typ.Log()]
	for _, envelope := range s.events {
		e := event.Recorded{Envelope: envelope}
		isWanted := len(wants) == 0 || slices.Contains(wants, e.Type)
		if !isWanted || (p.Filter != nil && !p.Filter(&e.Envelope)) {
			continue
		}

		if !p.Raw {
			if e.Body, err = s.decode(&e.Envelope); err != nil {
				return nil, err
			}
		}

		events = append(events, e)
	}

	return events, nil
}
