package replies

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

func TestInvalidRoutes(t *testing.T) {
	for entries, want := range map[string]string{
		"billing":                        "write SERVICE=TOPIC",
		"billing=":                       "not the name of a topic",
		"=replies":                       "name of a service",
		"*/billing=replies":              "tenant",
		"billing=shop.order.commands":    "belongs to cqrsflow",
		"billing=a billing=b":            "exactly one topic",
		"acme/billing=a other/billing=a": "exactly one topic",
	} {
		_, err := parseRoutes("shop", strings.Fields(entries))
		assert.ErrorContains(t, err, want, entries)
	}
}

func TestEachServiceHasItsOwnConsumer(t *testing.T) {
	long := strings.Repeat("a", 60)
	var names []string
	for _, service := range []string{"a_b", "a-b", "a/b", "A/b", long + "1", long + "2"} {
		name := route{service: service}.consumerName()
		require.NoError(t, consumerinfo.CheckName(name))
		require.NotContains(t, names, name)
		names = append(names, name)
	}

	assert.Equal(t, "replies_a_b", names[0])
}
