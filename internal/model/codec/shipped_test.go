package codec_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// shipped returns the aggregate types of the features and of the shop.
func shipped() []*aggregates.Type {
	p, err := program.New(append(shop.Parts(), accounts.Part(), experiments.Part())...)
	if err != nil {
		panic(err)
	}

	return p.Types
}

func allTypes() []*aggregates.Type {
	return append(shipped(), aggregates.MustTypeOf(account.Aggregate))
}

// Every message in an aggregate's protobuf packages, of any version, is the state, its view, a registered command or
// event, or a field of another message. So a new message cannot be forgotten.
func TestEveryMessageIsRegistered(t *testing.T) {
	for _, typ := range allTypes() {
		t.Run(typ.Name, func(t *testing.T) {
			state := typ.Initial().(proto.Message).ProtoReflect().Descriptor()
			want := []string{string(state.FullName())}
			for _, c := range typ.Commands {
				want = append(want, c.Type)
			}

			want = append(want, typ.Events...)
			if view := typ.Viewed().ProtoReflect().Descriptor(); view != state {
				want = append(want, string(view.FullName()))
			}

			slices.Sort(want)
			family := string(state.ParentFile().Package().Parent())
			if diff := cmp.Diff(want, roots(family)); diff != "" {
				t.Errorf("registered (-) and in the protobuf packages %s.v* (+):\n%s", family, diff)
			}
		})
	}
}

// roots returns the messages of the packages family.v* that are not a field of another one, sorted.
func roots(family string) []string {
	var names []string
	parts := map[protoreflect.FullName]bool{}
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		if !strings.HasPrefix(string(f.Package()), family+".v") {
			return true
		}

		for i := range f.Messages().Len() {
			m := f.Messages().Get(i)
			names = append(names, string(m.FullName()))
			for j := range m.Fields().Len() {
				if part := m.Fields().Get(j).Message(); part != nil {
					parts[part.FullName()] = true
				}
			}
		}

		return true
	})
	names = slices.DeleteFunc(names, func(n string) bool { return parts[protoreflect.FullName(n)] })
	slices.Sort(names)
	return names
}

// Everything that is registered can be decoded, decided, encoded and folded.
func TestEveryTypeIsHandled(t *testing.T) {
	const content = "application/protobuf"
	for _, typ := range allTypes() {
		for _, c := range typ.Commands {
			body, err := typ.Codec.DecodeCommand(c.Type, content, nil)
			if err != nil {
				t.Errorf("decode the command %s: %v", c.Type, err)
				continue
			}

			_, err = typ.Decide(wire.Command{Type: c.Type, Stream: "s", Time: time.Unix(0, 0)}, body, typ.Initial())
			if errors.Is(err, event.ErrUnknownType) {
				t.Errorf("decide %s: %v", c.Type, err)
			}
		}

		for _, name := range typ.Events {
			env := &event.Envelope{
				Aggregate:   typ.Name,
				Stream:      "s",
				Version:     1,
				Type:        name,
				ContentType: content,
				Time:        time.Unix(7, 0),
			}
			body, err := typ.Codec.DecodeEvent(env)
			if err != nil {
				t.Errorf("decode the event %s: %v", name, err)
				continue
			}

			typ.Evolve(typ.Initial(), body)
			current, _, data, err := typ.Codec.EncodeEvent(nil, body)
			if err != nil || !slices.Contains(typ.Events, current) {
				t.Errorf("%s is upcast to %s, which cannot be written: %v", name, current, err)
			}

			env.Type, env.Data = current, data
			if again, err := typ.Codec.DecodeEvent(env); err != nil ||
				!proto.Equal(again.(proto.Message), body.(proto.Message)) {
				t.Errorf("%s does not survive encoding: %v, %v", name, again, err)
			}
		}

		if _, err := typ.Codec.DecodeCommand(typ.Events[0], content, nil); !errors.Is(err, event.ErrUnknownType) {
			t.Errorf("%s takes the event %s as a command: %v", typ.Name, typ.Events[0], err)
		}

		if _, err := typ.Codec.DecodeEvent(&event.Envelope{
			Type:        typ.Commands[0].Type,
			ContentType: content,
		}); !errors.Is(err, event.ErrUnknownType) {
			t.Errorf("%s takes the command %s as an event: %v", typ.Name, typ.Commands[0].Type, err)
		}
	}
}
