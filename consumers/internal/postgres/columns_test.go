package postgres

import "testing"

func TestDifferencesOfColumnsAreVisible(t *testing.T) {
	for _, tc := range []struct{ name, seen, expected, want string }{
		{"readable", "é", "ö", `note is "é", not "ö"`},
		{"invisible", "a\u200b\u3164\u2800", "a", `note is "a\u200b\u3164\u2800", not "a"`},
		{"terminal controls", "\u009b2J\u202e", "", `note is "\u009b2J\u202e", not ""`},
		{"no-break space", "a\u00a0b", "a b", `note is "a\u00a0b", not "a b"`},
		{"normalization", "e\u0301", "\u00e9", `note is "e\u0301", not "\u00e9"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := describeColumns(`{"note": "`+tc.seen+`"}`, `{"note": "`+tc.expected+`"}`)
			if got != tc.want {
				t.Errorf("got %+q, want %+q", got, tc.want)
			}
		})
	}
}
