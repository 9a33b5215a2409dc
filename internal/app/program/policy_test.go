package program

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// The generated policy is valid for every legal name of a field or a reactor.
func TestPolicyOfAnyName(t *testing.T) {
	prog, err := New(PartOf(Entry{Type: shoptest.Order}))
	if err != nil {
		t.Fatal(err)
	}

	words, err := Vocabulary(prog.Catalog)
	if err != nil {
		t.Fatal(err)
	}

	long := "order.theVeryLongNameOfAFieldThatSaysWhenSomebodyHasToBeRemindedOfSomething"
	var sources []policy.Source
	for _, name := range []string{
		"order.remindAt", "order.remind_at2", "order.URLExpiresAt", "order._x", long + "1",
		long + "2",
	} {
		sources = append(sources, permitCommands("react", "deadline", name, "order.v1.PayOrder"))
	}

	if _, err := policy.Parse(words, sources); err != nil {
		t.Error(err)
	}
}
