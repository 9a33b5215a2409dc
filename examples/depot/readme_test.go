//go:build integration || full

package depot_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/outbound"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/examples/depot/v1"
)

// The README omits the names of the application's packages.
type (
	ScanRecord = depot.ScanRecord
	Scan       = depotv1.Scan
	Scanned    = depotv1.Scanned
	Arrival    = depotv1.Arrival
)

var Scans = inbound.Spec{
	Name: "scans", Topic: "logistics.scans", BeginAt: consumers.End,
	On: inbound.JSON(func(_ context.Context, _ *kgo.Record, s ScanRecord) (inbound.Command[*Scan], error) {
		return inbound.Command[*Scan]{Stream: event.StreamID(s.Parcel), ID: s.ScanID, Body: &Scan{Depot: s.Depot}}, nil
	}),
}

var Arrivals = outbound.Spec{
	Name: "arrivals", Topic: "public.arrivals", BeginAt: consumers.Start,
	On: []outbound.Handler{outbound.On(func(e *event.Recorded, scanned *Scanned) (key string, value *Arrival) {
		return string(e.Stream), &Arrival{Parcel: string(e.Stream), Depot: scanned.Depot}
	})},
}

// The first two blocks of the README are the two variables above, and they are valid parts of an application.
func TestTopicsOfTheREADME(t *testing.T) {
	code := read(t, "readme_test.go")
	for _, block := range codeBlock.FindAllStringSubmatch(read(t, "../../README.md"), 2) {
		require.Contains(t, code, block[1])
	}

	_, err := cqrsflow.New(cqrsflow.Config{DataDir: t.TempDir()},
		cqrsflow.Aggregate(depot.Parcels), depot.Pricing(config.Tariffs), inbound.Part(Scans), outbound.Part(Arrivals),
		embedded.Part())
	require.NoError(t, err)
}
