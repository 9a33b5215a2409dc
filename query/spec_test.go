package query_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestPeriodOfAParameter(t *testing.T) {
	request := query.Request{Params: url.Values{"day": {"2010-12-03"}, "wrong": {"soon"}}}

	first, last, err := request.Period("day")
	require.NoError(t, err)
	require.Equal(t, "2010-12-03T00:00:00Z", first.Format(time.RFC3339Nano))
	require.Equal(t, "2010-12-03T23:59:59.999999Z", last.Format(time.RFC3339Nano))

	first, _, err = request.Period("absent")
	require.NoError(t, err)
	require.Zero(t, first)

	_, _, err = request.Period("wrong")
	require.ErrorIs(t, err, event.ErrMalformed)
	require.ErrorContains(t, err, `wrong: "soon" is not a time`)
}
