package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func TestAResponseSaysWhatWasCompared(t *testing.T) {
	for name, isUncompared := range map[string]bool{"compared": false, "uncompared": true} {
		t.Run(name, func(t *testing.T) {
			f := apitest.New(t)
			f.Processor.Override = func(c wire.Command, aggregate, _ string, _ []byte) (wire.Outcome, error) {
				return wire.Outcome{
					Aggregate:  aggregate,
					Stream:     c.Stream,
					CommandID:  c.ID,
					Kind:       event.Accepted,
					Replayed:   true,
					Uncompared: isUncompared,
				}, nil
			}

			const line = `{"aggregate":"order","id":"o1","command":"pay","commandId":"k"}`
			single := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", "k").Want(200)
			batch := f.Do(http.MethodPost, "/v1/commands", line, "Content-Type", apitest.NDJSON).Want(200)
			for _, body := range []string{single.Body, batch.Body} {
				assert.True(t, gjson.Get(body, "replayed").Bool(), body)
				assert.Equal(t, isUncompared, gjson.Get(body, "uncompared").Bool(), body)
			}
		})
	}
}

func TestAKeyLosesItsQuotesOnlyIfItIsTooLongWithThem(t *testing.T) {
	f := apitest.New(t)
	long := strings.Repeat("k", wire.MaxCommandID)
	for key, want := range map[string]string{`"k"`: `"k"`, `"once:k"`: `"once:k"`, `"` + long + `"`: long} {
		response := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", key, "Prefer", "respond-async")
		assert.Equal(t, want, gjson.Get(response.Want(202).Body, "commandId").Str)
	}

	for _, key := range []string{`"` + long + `k"`, `"once:` + long[len("once:"):] + `"`} {
		f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", key).Want(400)
	}
}
