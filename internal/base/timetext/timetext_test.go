package timetext

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestADateIsTheWholeDayInUTC(t *testing.T) {
	for _, tc := range []struct{ text, start, end string }{
		{"2010-12-03", "2010-12-03T00:00:00Z", "2010-12-03T23:59:59.999999Z"},
		{"9999-12-31", "9999-12-31T00:00:00Z", "9999-12-31T23:59:59.999999Z"},
		{"2010-12-03T00:00:00Z", "2010-12-03T00:00:00Z", "2010-12-03T00:00:00Z"},
		{"2010-12-03T00:30:00.123456789+01:00", "2010-12-02T23:30:00.123456789Z", "2010-12-02T23:30:00.123456789Z"},
	} {
		start, err := Start(tc.text)
		require.NoError(t, err)
		assert.Equal(t, tc.start, start.Format(time.RFC3339Nano))

		end, err := End(tc.text)
		require.NoError(t, err)
		assert.Equal(t, tc.end, end.Format(time.RFC3339Nano))
	}
}

func TestOtherTextsAreRefusedWithAnExample(t *testing.T) {
	for _, text := range []string{
		"", "yesterday", "2010-12", "2010-02-30", "03.12.2010", "2010-12-03T12:00:00", "2010-12-03Z", "0000-12-31",
		"9999-12-31T23:00:00-02:00", strings.Repeat("9", 10_000),
	} {
		_, _, err := Span(text)
		require.ErrorContains(t, err, "or a date such as 2026-01-31")
		assert.Less(t, len(err.Error()), 200)
	}
}

func TestTheZeroTimeIsNoLimit(t *testing.T) {
	_, err := Start("0001-01-01")
	require.ErrorContains(t, err, "after the first moment")

	_, err = End("0001-01-01T00:00:00.0000001Z")
	require.ErrorContains(t, err, "after the first moment")
}

func TestTimeInJSON(t *testing.T) {
	var request struct {
		From   Time `json:"from,omitzero"`
		Before Time `json:"before,omitzero"`
	}
	require.NoError(t, json.Unmarshal([]byte(`{"from": "2010-12-03", "before": "0001-01-01T00:00:00Z"}`), &request))

	text, err := json.Marshal(request)
	require.NoError(t, err)
	assert.JSONEq(t, `{"from": "2010-12-03T00:00:00Z"}`, string(text))
}
