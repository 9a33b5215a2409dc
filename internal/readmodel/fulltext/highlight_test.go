package fulltext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHighlight(t *testing.T) {
	long := strings.Repeat("lorem ipsum ", 30) + "a <b>blue</b> shirt " + strings.Repeat("dolor sit ", 30)
	for _, c := range []struct{ q, text, want string }{
		{"blue", "Kind of Blue & Green", "Kind of <em>Blue</em> &amp; Green"},
		{"blu", "<Blue>, bluer", "&lt;<em>Blue</em>&gt;, <em>bluer</em>"},
		{`"of blue"`, "blue, kind of blue", "blue, kind <em>of</em> <em>blue</em>"},
		{"ab-12", "12 AB", "<em>12</em> <em>AB</em>"},
		{"green", "Kind of Blue", ""},
		{"&", "&", ""},
	} {
		words, err := Parse(c.q)
		require.NoError(t, err)
		require.Equal(t, c.want, Highlight(c.text, words), "%s in %s", c.q, c.text)
	}

	words, err := Parse("blue")
	require.NoError(t, err)
	got := Highlight(long, words)
	require.Contains(t, got, "&lt;b&gt;<em>blue</em>&lt;/b&gt; shirt")
	require.True(t, strings.HasPrefix(got, "… ") && strings.HasSuffix(got, " …") && len(got) < 2*passageBytes, got)
}
