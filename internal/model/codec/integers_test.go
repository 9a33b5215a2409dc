package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/schemas"
)

func TestAnAmountWithDecimalPlacesIsNoInteger(t *testing.T) {
	for body, path := range map[string]string{
		`{"number":"300.00"}`:                      "number",
		`{"number":"300.0"}`:                       "number",
		` {"status":"running", "number": 300.00}`:  "number",
		`{"parts":[{},{"counts":["1", "1.000"]}]}`: "parts[1].counts[1]",
	} {
		err := schemas.ParseJSON([]byte(body), &samplev1.Sample{})

		require.ErrorIs(t, err, event.ErrMalformed, body)
		require.ErrorContains(t, err, "in "+path+": an integer must have no decimal places", body)
		require.NoError(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(body), &samplev1.Sample{}), "if it is stored")
	}
}

func TestAWholeFloatingPointNumberIsAnInteger(t *testing.T) {
	for _, number := range []string{`300`, `"300"`, `300.0`, `3.00E2`} {
		var got samplev1.Sample

		require.NoError(t, schemas.ParseJSON([]byte(`{"note":"1.00","value":1.00,"number":`+number+`}`), &got))
		require.EqualValues(t, 300, got.GetNumber())
	}
}
