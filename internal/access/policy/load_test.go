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

func TestTheDepthOfAPolicyIsLimited(t *testing.T) {
	parse := func(condition string) error {
		policy := "permit (principal, action, resource)\nwhen { " + condition + " };\n"
		text := `@id("a") ` + policy + `@id("b") ` + policy
		_, err := Parse(vocabulary(t), []Source{{Name: "test.cedar", Text: []byte(text)}})
		return err
	}
	nest := func(before, after string, n int) string {
		return strings.Repeat(before, n) + "true" + strings.Repeat(after, n)
	}
	for before, after := range map[string]string{
		"(": ")", "!": "", "true && ": "", "if true then true else ": "", `/* " */ (`: ")",
	} {
		require.NoError(t, parse(nest(before, after, 50)), before)
		require.ErrorContains(t, parse(nest(before, after, 1001)),
			"test.cedar:2: the policy has more than 1000 operators", before)
	}

	require.NoError(t, parse(nest("(", ")", 990)), "each policy is counted separately")

	brackets := strings.Repeat("(", 1001)
	require.NoError(t, parse(`"\"`+brackets+`" != "" // `+brackets+"\n"), "in a string and in a comment")
}

func TestALongChainOfOperatorsIsRefused(t *testing.T) {
	parse := func(condition string) error {
		text := `@id("a") permit (principal, action, resource) when { ` + condition + ` };`
		_, err := Parse(vocabulary(t), []Source{{Name: "test.cedar", Text: []byte(text)}})
		return err
	}
	for _, link := range []string{"true && ", "false || ", "!", "if true then true else "} {
		require.NoError(t, parse(strings.Repeat(link, 99)+"true"), link)
		require.ErrorContains(t, parse(strings.Repeat(link, 100)+"true"),
			"test.cedar:1: policy a: a condition has more than 100 levels", link)
	}

	group := "(" + strings.Repeat("true && ", 20) + "true)"
	require.NoError(t, parse(strings.Repeat(group+" && ", 20)+group), "brackets shorten a chain")
}
