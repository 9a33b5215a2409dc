package fulltext

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	w := func(terms string, prefix bool) Word { return Word{Terms: strings.Fields(terms), Prefix: prefix} }
	for q, want := range map[string][]Word{
		"":                       nil,
		" \t\n":                  nil,
		"* ** ":                  nil,
		`""`:                     nil,
		"Blue Shirt":             {w("blue", false), w("shirt", true)},
		"blue* shirt":            {w("blue", true), w("shirt", true)},
		"shirt ":                 {w("shirt", true)},
		`"Blue  Shirt"`:          {w("blue shirt", false)},
		`"blue shirt" gift`:      {w("blue shirt", false), w("gift", true)},
		`gift "blue shirt"`:      {w("gift", false), w("blue shirt", false)},
		`gift"blue shirt"box`:    {w("gift", false), w("blue shirt", false), w("box", true)},
		`"never closed`:          {w("never closed", false)},
		`"phrase*"`:              {w("phrase", false)},
		"“typographic” „quotes“": {w("typographic", false), w("quotes", false)},
		"AB-12":                  {w("ab 12", true)},
		"& blue":                 {w("blue", true)},
		"blue &":                 {w("blue", false)},
		"&":                      {w("", true)},
		"# &":                    {w("", false), w("", true)},
	} {
		require.Empty(t, cmp.Diff(want, split(q)), "%q", q)
	}
}
