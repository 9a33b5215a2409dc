package wire

import (
	"cmp"

	"github.com/cqrsflow/cqrsflow/event"
)

// NoTenant takes the place of the tenant in the record keys of a boundary without tenants.
const NoTenant = "*"

// RecordKey returns the Kafka key of a stream's commands, events and outcomes, which determines their partition.
// isKeyed is true if the stream is in a decider.KeyedBoundary.
//
// All streams that a transaction can use have the same record key, so that one processor owns them:
//
//	no boundary       [<tenant>/]<stream>
//	a boundary        <tenant or *>
//	a keyed boundary  <tenant or *>/<partition key>
func RecordKey(stream event.Address, isKeyed bool) string {
	switch {
	case stream.Boundary == "":
		return string(stream.Key())
	case isKeyed:
		return cmp.Or(stream.Tenant, NoTenant) + "/" + string(stream.Stream.PartitionKey())
	default:
		return cmp.Or(stream.Tenant, NoTenant)
	}
}
