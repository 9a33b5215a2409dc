package registry_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

func reading(format registry.Format[scan]) cqrsflow.Part {
	type pay = inbound.Command[*orderv1.PayOrder]
	handle := func(context.Context, *kgo.Record, *scan) (pay, error) { return pay{}, consumers.ErrSkip }
	return inbound.Part(inbound.Spec{
		Name: "scans", Topic: "scans", BeginAt: consumers.Start, On: inbound.Registered(format, handle),
	})
}

// publishing returns a topic on which each format publishes the ID of a paid order, unless the ID is empty.
func publishing(subject string, formats ...registry.Format[scan]) outbound.Spec {
	publish := func(e *event.Recorded, _ *orderv1.OrderPaid) (string, *scan) {
		if e.Stream == "" {
			return "", nil
		}

		return string(e.Stream), &scan{Parcel: string(e.Stream)}
	}

	spec := outbound.Spec{Name: "sales", Topic: "sales", BeginAt: consumers.Start}
	for _, format := range formats {
		spec.On = append(spec.On, outbound.Registered(subject, format, publish))
	}

	return spec
}

func TestMistakesPreventTheStart(t *testing.T) {
	valid := jsonschema.Format[scan](jsonScanSchema)
	other := jsonschema.Format[scan](`{}`)
	for name, tc := range map[string]struct {
		part        cqrsflow.Part
		hasRegistry bool
		want        string
	}{
		"inbound without the part":  {reading(valid), false, "add registry.Part()"},
		"outbound without the part": {outbound.Part(publishing("s", valid)), false, "add registry.Part()"},
		"invalid Avro":              {reading(avro.Format[scan](`{`)), true, "the format is invalid"},
		"zero format":               {reading(registry.Format[scan]{}), true, "the zero value"},
		"no subject":                {outbound.Part(publishing("", valid)), true, "such as sales-value"},
		"shared subject":            {outbound.Part(publishing("s", valid, other)), true, "two different formats"},
		"invalid JSON Schema": {
			outbound.Part(publishing("s", jsonschema.Format[scan](`{"type": 1}`))), true, "the format is invalid",
		},
	} {
		t.Run(name, func(t *testing.T) {
			parts := []cqrsflow.Part{cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), tc.part}
			if tc.hasRegistry {
				parts = append(parts, registry.Part())
			}

			_, err := program.New(parts...)
			require.ErrorIs(t, err, event.ErrConfig)
			require.ErrorContains(t, err, tc.want)
		})
	}
}

func TestRolesThatNeedTheURL(t *testing.T) {
	prog, err := program.New(cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), registry.Part())
	require.NoError(t, err)

	check := func(role string, local bool) error {
		settings, err := config.Load(config.Input{Schema: prog.Schema, Environ: []string{"CQRSFLOW_ROLES=" + role}})
		require.NoError(t, err)
		return prog.Feature("registry").Check(settings, local)
	}
	require.ErrorContains(t, check("api", false), "foreign_registry.url")
	require.ErrorContains(t, check("react", false), "foreign_registry.url")
	require.NoError(t, check("command", false))
	require.NoError(t, check("api", true))
}

func TestDecodeWaitsWithoutARegistry(t *testing.T) {
	_, err := arrivals.Decode(t.Context(), &kgo.Record{})
	require.ErrorIs(t, err, event.ErrUnavailable)
}

func TestRecordsOfARegisteredHandler(t *testing.T) {
	spec := publishing("s", jsonschema.Format[scan](jsonScanSchema))
	recordsFor := func(stream event.StreamID) ([]outbound.Record, error) {
		return spec.Records(&event.Recorded{Envelope: event.Envelope{Stream: stream}, Body: &orderv1.OrderPaid{}})
	}

	t.Run("the value is the body without its framing", func(t *testing.T) {
		records, err := recordsFor("o-1")
		require.NoError(t, err)
		require.Len(t, records, 1)
		require.JSONEq(t, `{"parcel": "o-1", "depot": "", "grams": 0}`, string(records[0].Value))
	})

	t.Run("nil publishes nothing", func(t *testing.T) {
		records, err := recordsFor("")
		require.NoError(t, err)
		require.Empty(t, records)
	})

	t.Run("a value that violates the schema dead-letters the event", func(t *testing.T) {
		_, err := recordsFor(secret)
		require.ErrorIs(t, err, event.ErrInvalid)
	})
}
