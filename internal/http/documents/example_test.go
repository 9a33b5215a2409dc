package documents_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// The examples of commands can be parsed, and keep the rules of their schemas.
func TestExamplesOfCommandsAreValid(t *testing.T) {
	found := 0
	for _, typ := range shoptest.Types() {
		for _, c := range typ.Commands {
			if c.Example == "" {
				continue
			}

			found++
			body, err := typ.Codec.DecodeCommand(c.Type, codec.ContentTypeJSON, []byte(c.Example))
			if err != nil {
				t.Errorf("%s: %v", c.Type, err)
				continue
			}

			if broken := typ.Codec.ValidateCommand(body); broken != nil {
				t.Errorf("%s: %v", c.Type, broken)
			}
		}
	}

	if found == 0 {
		t.Error("no command has an example")
	}
}
