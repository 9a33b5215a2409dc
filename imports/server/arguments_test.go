package server

import (
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFlagsApplyToTheFileThatTheyFollow(t *testing.T) {
	t.Parallel()
	parse := func(args string) (*Command, []Source, error) {
		command := NewCommand()
		parsed, err := kong.Must(&command).Parse(strings.Fields(args))
		require.NoError(t, err)
		sources, err := command.parseSources(parsed)
		return &command, sources, err
	}

	command, sources, err := parse("--tenant acme a /a --key x b - --as-is --deadlines fire --key=y,z --json " +
		"c /c --time-zone Asia/Tokyo --skip 2")
	require.NoError(t, err)
	assert.Equal(t, []Source{
		{Name: "a", File: "/a", Key: []string{"x"}},
		{Name: "b", File: "-", Key: []string{"y", "z"}, AsIs: true},
		{Name: "c", File: "/c", Skip: 2},
	}, sources)
	assert.Equal(t, Common{Tenant: "acme", Deadlines: "fire", TimeZone: "Asia/Tokyo"}, command.Common)
	assert.True(t, command.JSON)

	_, _, err = parse("a /a /b")
	require.ErrorContains(t, err, "each file needs the name of its import")
	_, _, err = parse("a /a b /b --deadline fire")
	require.ErrorContains(t, err, "unknown flag --deadline")
}
