package versioncheck

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// A sample has no erasure until somebody has been erased, and by then a broken handler would have kept that person's
// data. So a projection also gets invented erasures, and a column that keeps a stand-in becomes a further result.

// standIn matches the text of setText, also after a change of its case.
var standIn = regexp.MustCompile(`(?i)sample\d+\.[0-9a-f]{16}`)

// addRemainders erases all subjects of the streams, and adds a field to out for each column that still has their data.
// It adds nothing if the projection fails, because an erasure that is a dead letter does not complete.
func (s scratch) addRemainders(ctx context.Context, tx pgx.Tx, streams []*stream, out output) error {
	var erasures []*stream
	for _, source := range streams {
		if source.typ.Personal {
			erasures = append(erasures, source.erasure())
		}
	}

	if len(erasures) == 0 || s.apply(ctx, tx, erasures) != nil {
		return ctx.Err()
	}

	erased, err := readTables(ctx, tx)
	for description, f := range erased {
		if slices.ContainsFunc(f.values, standIn.MatchString) {
			out.field(description+" after an erasure, which leaves personal data there").add("", "true")
		}
	}

	return err
}

// erasure returns a continuation of the stream that erases each of its subjects, and then all of them.
func (s *stream) erasure() *stream {
	subjects := map[string]bool{}
	for i := range s.events {
		body, _ := s.decode(&s.events[i]) // loadStreams has decoded it before.
		if message, isCurrent := body.(proto.Message); isCurrent {
			personal.Each(message, func(parent protoreflect.Message, mark personal.Mark) {
				subjects[mark.SubjectIn(parent)] = true
			})
		}
	}

	var bodies []*cqrsflowv1.Forgotten
	for _, subject := range slices.Sorted(maps.Keys(subjects)) {
		bodies = append(bodies, personal.ForStream(&cqrsflowv1.Forgotten{Subject: subject}, s.address.Stream))
	}

	continued := &stream{typ: s.typ, address: s.address}
	last := s.events[len(s.events)-1]
	for i, body := range append(bodies, &cqrsflowv1.Forgotten{AllSubjects: true}) {
		e := last
		e.Type = personal.ForgottenType
		e.Version += event.Version(i + 1)
		e.Offset += int64(i + 1)
		e.Data, _ = proto.Marshal(body) // The subjects were valid texts in other messages.
		continued.events = append(continued.events, e)
	}

	return continued
}
