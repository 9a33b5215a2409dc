package event

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
)

// ErrNoTenant means that an operation requires a tenant, but the caller neither belongs to a tenant nor has selected
// one. It wraps [ErrInvalid].
var ErrNoTenant = fmt.Errorf("%w: no tenant", ErrInvalid)

// CheckTenant returns an error that wraps [ErrInvalid] if s is not a valid tenant ID. A tenant ID follows the rules for
// a [StreamID], but has at most 64 bytes.
func CheckTenant(s string) error {
	if len(s) > maxsize.Tenant || CheckStreamID(s) != nil {
		return fmt.Errorf("%w: the tenant %.80q must be 1 to %d characters of A-Z a-z 0-9 . _ : -",
			ErrInvalid, s, maxsize.Tenant)
	}

	return nil
}

// Address identifies a stream within the whole system.
type Address struct {
	// Tenant is empty in an application without tenants, and for aggregate types that all tenants share.
	Tenant string
	// Boundary is the consistency boundary of the aggregate type, or empty if the type has no boundary.
	Boundary string
	// Aggregate is the name of the aggregate type, such as "order".
	Aggregate string
	Stream    StreamID
}

// noTenantKey takes the place of the tenant in the stream keys of a boundary without tenants.
const noTenantKey = "*"

// String returns "student/s-1" or, with a tenant, "acme/student/s-1".
func (a Address) String() string {
	if a.Tenant == "" {
		return a.Aggregate + "/" + string(a.Stream)
	}

	return a.Tenant + "/" + a.Aggregate + "/" + string(a.Stream)
}

// Log returns the name from which the stream's topic names are derived. It is the boundary if there is one, and
// otherwise the aggregate type.
func (a Address) Log() string { return cmp.Or(a.Boundary, a.Aggregate) }

// StreamKey identifies a stream among all streams that share its topics. Outside a boundary it is the record key, such
// as "o-1" or "acme/o-1". In a boundary it also has the type, such as "acme/student/s-1" or "*/student/s-1".
type StreamKey string

// Key returns the stream's key. It allocates only with a tenant or a boundary.
func (a Address) Key() StreamKey {
	switch {
	case a.Boundary != "":
		return StreamKey(cmp.Or(a.Tenant, noTenantKey) + "/" + a.Aggregate + "/" + string(a.Stream))
	case a.Tenant != "":
		return StreamKey(a.Tenant + "/" + string(a.Stream))
	}

	return StreamKey(a.Stream)
}

// In converts the key to an address. The argument is the name of the stream's boundary or aggregate type (see
// [Address.Log]). It does not validate the address.
func (k StreamKey) In(log string) Address {
	tenant, rest, found := strings.Cut(string(k), "/")
	if !found {
		return Address{Aggregate: log, Stream: StreamID(k)}
	}

	aggregate, id, found := strings.Cut(rest, "/")
	if !found {
		return Address{Tenant: tenant, Aggregate: log, Stream: StreamID(rest)}
	}
	if tenant == noTenantKey {
		tenant = ""
	}

	return Address{Tenant: tenant, Boundary: log, Aggregate: aggregate, Stream: StreamID(id)}
}

// Check returns an error that wraps [ErrInvalid] if the stream ID or the tenant is invalid. An empty tenant is valid.
func (a Address) Check() error {
	if a.Tenant != "" {
		if err := CheckTenant(a.Tenant); err != nil {
			return err
		}
	}

	return CheckStreamID(a.Stream)
}

// Origin returns the system-wide ID of the stream's event at version v. An event that a client's command has caused can
// begin a chain of reactions. The event's ID then becomes the [Envelope.Origin] of every command in the chain.
func (a Address) Origin(v Version) string { return eventID(a.String(), v) }
