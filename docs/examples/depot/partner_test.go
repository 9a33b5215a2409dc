//go:build integration || full

package depot_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestPartnerTopics(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "p-7")

	cqrsflowtest.Produce(t, "partner.scans", "unknown schema", []byte{0, 0, 0, 9, 9})

	scan := cqrsflowtest.Encode(t, depot.ScanFormat, &depot.PartnerScan{Parcel: "p-7", Depot: "Kiel"})
	cqrsflowtest.Produce(t, "partner.scans", "p-7", scan)
	cqrsflowtest.Await(t, depot.Parcels, "p-7", func(p *depotv1.Parcel) bool { return p.Depot == "Kiel" })

	records := cqrsflowtest.AwaitRecords(t, "partner.arrivals", "p-7", 1)
	arrival := cqrsflowtest.Decode(t, depot.ArrivalFormat, records[0])

	require.Equal(t, "Kiel", arrival.Depot)
	require.Contains(t, cqrsflowtest.AwaitDeadLetter(t, "partner_scans", "unknown schema"),
		"the schema registry does not have the schema 2313")
}
