package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	dcbv1 "github.com/cqrsflow/cqrsflow/internal/testkit/dcb/v1"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

func TestADateIsTheStartOfItsDayInATimestamp(t *testing.T) {
	var sample samplev1.Sample
	require.NoError(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(`{"measuredAt": "2010-12-03", "status": "running",
		"parts": [{"measured_at": "2010-12-04", "note": "2010-12-05"}]}`), &sample))

	text, err := codec.JSON(&sample)
	require.NoError(t, err)
	require.Contains(t, string(text), `"2010-12-03T00:00:00Z"`)
	require.Contains(t, string(text), `"2010-12-04T00:00:00Z"`)
	require.Contains(t, string(text), `"2010-12-05"`, "a text stays as it is")

	var product dcbv1.Product
	require.NoError(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(`{"replaced": {"1": "1970-01-02"}}`), &product))
	require.EqualValues(t, 24*60*60, product.GetReplaced()[1].GetSeconds())
}

func TestADayThatDoesNotExistIsNoTimestamp(t *testing.T) {
	err := codec.Unmarshal(codec.ContentTypeJSON, []byte(`{"measuredAt": "2010-02-30"}`), &samplev1.Sample{})
	require.ErrorIs(t, err, event.ErrMalformed)
	require.ErrorContains(t, err, "in measuredAt")
}
