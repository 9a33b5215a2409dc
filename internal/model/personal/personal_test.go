package personal_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

const (
	ownMark = "[(cqrsflow.v1.personal) = {}]"
	idMark  = `[(cqrsflow.v1.personal).subject = "id"]`
)

// compile returns the message test.State with the given body.
func compile(t *testing.T, body string) protoreflect.MessageDescriptor {
	t.Helper()
	source := `syntax = "proto3"; package test; import "cqrsflow/v1/options.proto"; message State {` + body + `}`
	return prototest.Messages(t, source).ByName("State")
}

func TestCheckRejectsInvalidMarks(t *testing.T) {
	cases := map[string]struct{ body, want string }{
		"unknown subject":  {"string name = 1 " + idMark + ";", "State has no such field"},
		"numeric subject":  {"int64 id = 1; string name = 2 " + idMark + ";", "must be a single string"},
		"repeated subject": {"repeated string id = 1; string name = 2 " + idMark + ";", "must be a single string"},
		"personal subject": {"string id = 1 " + ownMark + "; string name = 2 " + idMark + ";", "is personal itself"},
		"mark in a mark": {
			"message Party { string name = 1 " + ownMark + "; } Party party = 1 " + ownMark + ";",
			"mark only one of them",
		},
		"nested mistake": {
			"message Party { string name = 1 " + idMark + "; } map<string, Party> parties = 1;",
			"Party has no such field",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, personal.Check(compile(t, c.body)), c.want)
		})
	}
}

func TestMarksOfATypeWithoutMarks(t *testing.T) {
	require.Nil(t, personal.MarksOf(compile(t, "string name = 1; State parent = 2;")))
}

func TestClear(t *testing.T) {
	descriptor := compile(t, "string id = 1; string name = 2 "+idMark+"; string note = 3 "+ownMark+"; "+
		"State parent = 4; repeated State children = 5; map<string, State> friends = 6;")
	require.NoError(t, personal.Check(descriptor))
	parse := func(t *testing.T, text string) proto.Message {
		message := dynamicpb.NewMessage(descriptor)
		require.NoError(t, prototext.Unmarshal([]byte(text), message))
		return message
	}

	const before = `id:"a" name:"A" note:"N" parent{id:"s" name:"S"} children{id:"a" name:"A"} children{id:"b" name:"B"}
		friends{key:"k" value{id:"a" name:"A"}}`
	cases := map[string]struct {
		forgotten *cqrsflowv1.Forgotten
		want      string
	}{
		"one subject": {
			&cqrsflowv1.Forgotten{Subject: "a"},
			`id:"a" note:"N" parent{id:"s" name:"S"} children{id:"a"} children{id:"b" name:"B"}
				friends{key:"k" value{id:"a"}}`,
		},
		"the stream": {
			&cqrsflowv1.Forgotten{Subject: "s"},
			`id:"a" name:"A" parent{id:"s"} children{id:"a" name:"A"} children{id:"b" name:"B"}
				friends{key:"k" value{id:"a" name:"A"}}`,
		},
		"all subjects": {
			&cqrsflowv1.Forgotten{AllSubjects: true},
			`id:"a" parent{id:"s"} children{id:"a"} children{id:"b"} friends{key:"k" value{id:"a"}}`,
		},
		"an unknown subject": {&cqrsflowv1.Forgotten{Subject: "z"}, before},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			state := parse(t, before)
			personal.Clear(state, personal.ForStream(c.forgotten, "s"))
			require.True(t, proto.Equal(state, parse(t, c.want)), "got %v, want %s", state, c.want)
		})
	}
}

// prefixCipher "decrypts" by removing the prefix, and counts its calls.
type prefixCipher struct {
	personal.Cipher
	calls int
	err   error
}

func (c *prefixCipher) Decrypt(
	_ context.Context, _ personal.Purpose, events []*event.Envelope,
) ([]*event.Envelope, error) {
	c.calls++
	for _, e := range events {
		e.Data = e.Data[len(personal.EncryptedPrefix):]
	}

	return nil, c.err
}

// decryptAll passes bodies through a Decrypter, in one reused buffer as the readers of the log do.
func decryptAll(ctx context.Context, cipher personal.Cipher, bodies ...string) (received []string, err error) {
	decrypter := personal.Decrypter{Cipher: cipher, Next: func(e *event.Envelope) error {
		received = append(received, string(e.Data))
		return nil
	}}
	var envelope event.Envelope
	for _, body := range bodies {
		envelope.Data = append(envelope.Data[:0], body...)
		if err := decrypter.Add(ctx, &envelope); err != nil {
			return received, err
		}
	}

	err = decrypter.Flush(ctx)
	return received, err
}

func TestDecrypter(t *testing.T) {
	bodies := []string{"a", personal.EncryptedPrefix + "b", "c", personal.EncryptedPrefix + "d"}

	t.Run("keeps the order, with one query", func(t *testing.T) {
		cipher := &prefixCipher{}
		received, err := decryptAll(t.Context(), cipher, bodies...)
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c", "d"}, received)
		require.Equal(t, 1, cipher.calls)
	})

	t.Run("passes nothing on after a failure", func(t *testing.T) {
		failure := errors.New("no keys")
		received, err := decryptAll(t.Context(), &prefixCipher{err: failure}, bodies...)
		require.ErrorIs(t, err, failure)
		require.Equal(t, []string{"a"}, received)
	})

	t.Run("makes a program without a cipher wait", func(t *testing.T) {
		_, err := decryptAll(t.Context(), nil, bodies...)
		require.ErrorIs(t, err, event.ErrUnavailable)
	})
}
