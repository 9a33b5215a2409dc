package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryKindOfLineEndEndsAComment(t *testing.T) {
	lines := []string{"// A comment.", "", `@id("wrong") forbid (principal, action == Action::"Unknown", resource);`}
	for _, lineEnd := range []string{"\n", "\r\n", "\r"} {
		_, err := Parse(vocabulary(t), []Source{{Name: "test.cedar", Text: []byte(strings.Join(lines, lineEnd))}})

		require.ErrorContains(t, err, "test.cedar:3: policy wrong: ", "line end %q", lineEnd)
	}
}
