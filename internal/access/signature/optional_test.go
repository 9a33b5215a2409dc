package signature

import (
	"errors"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The texts at the end of the signed bytes are omitted if they are empty, so one must not pass for another.
func TestOptionalPartsOfACommandAreSigned(t *testing.T) {
	k := keyring(t, "a")
	commands := []wire.Command{
		{},
		{Deadline: "a=1"},
		{Metadata: event.Metadata{"a": "1"}},
		{Metadata: event.Metadata{"a": "1", "b": "2"}},
		{Metadata: event.Metadata{"a": "1,b=2"}},
		{Prepared: "a=1"},
	}
	for i := range commands {
		header := sign(t, k, ada, MessageOf(orderTopic, &commands[i], "", nil))
		for j := range commands {
			other := MessageOf(orderTopic, &commands[j], "", nil)
			if _, err := k.Verify(header, &other, now); (err == nil) != (i == j) {
				t.Errorf("the signature of command %d for command %d: got %v", i, j, err)
			}
		}
	}
}

func TestAPreparedCommandIsSignedWithoutAPrincipal(t *testing.T) {
	k := keyring(t, "a")
	m := place()
	m.Prepared = "0123456789abcdef"
	header := string(sign(t, k, principal.Principal{Roles: []string{"admin"}}, m))

	if p, err := k.Verify([]byte(header), &m, now); err != nil || p.Kind != principal.Anonymous || len(p.Roles) > 0 {
		t.Errorf("got %+v, %v; want the anonymous principal without roles", p, err)
	}

	for old, changed := range map[string]string{"anonymous=": "anonymous=ada", "roles=": "roles=admin"} {
		forged := strings.Replace(header, old, changed, 1)
		if _, err := k.Verify([]byte(forged), &m, now); !errors.Is(err, event.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", forged, err)
		}
	}
}
