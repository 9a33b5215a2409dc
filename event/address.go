package event

import (
	"cmp"
	"fmt"
	"strings"
)

// MaxTenant is the longest ID of a tenant, in bytes.
const MaxTenant = 64

// ErrNoTenant means that streams belong to tenants, but the caller has none and has named none. It wraps ErrInvalid.
var ErrNoTenant = fmt.Errorf("%w: no tenant", ErrInvalid)

// CheckTenant returns an error that wraps ErrInvalid unless s is valid as a stream ID and has at most MaxTenant bytes.
func CheckTenant(s string) error {
	if len(s) > MaxTenant || CheckStreamID(s) != nil {
		return fmt.Errorf("%w: the tenant %.80q must be 1 to %d characters of A-Z a-z 0-9 . _ : -",
			ErrInvalid, s, MaxTenant)
	}

	return nil
}

// Address is the identity of a stream, and tells where its records are.
type Address struct {
	// Tenant is empty in a program without tenants, and for aggregate types that all tenants share.
	Tenant string
	// Boundary is the consistency boundary of the aggregate type; empty if it is in none.
	Boundary  string
	Aggregate string
	Stream    StreamID
}

// NoTenant is the record key in a boundary without tenants. All its streams are on one partition.
const NoTenant = "*"

// String returns "student/s-1" or, with a tenant, "acme/student/s-1".
func (a Address) String() string {
	if a.Tenant == "" {
		return a.Aggregate + "/" + string(a.Stream)
	}

	return a.Tenant + "/" + a.Aggregate + "/" + string(a.Stream)
}

// Log returns the name after which the stream's topics are named: that of its boundary, or else of its aggregate type.
func (a Address) Log() string { return cmp.Or(a.Boundary, a.Aggregate) }

// RecordKey returns the key of the stream's records, which determines their partition. In a boundary it is the tenant,
// so that one processor owns all streams that a transaction can use. Elsewhere it is the ID, after "<tenant>/" if there
// is a tenant.
func (a Address) RecordKey() string {
	switch {
	case a.Boundary != "":
		return cmp.Or(a.Tenant, NoTenant)
	case a.Tenant != "":
		return a.Tenant + "/" + string(a.Stream)
	}

	return string(a.Stream)
}

// StreamKey identifies a stream among all that share its topics. It is the key of its records and, in a boundary, their
// header ce_subject: "o-1", "acme/o-1", "acme/student/s-1" or "*/student/s-1".
type StreamKey string

// MaxStreamKey is the longest StreamKey, in bytes. The name of an aggregate type has at most 41.
const MaxStreamKey = MaxTenant + 1 + 41 + 1 + MaxStreamID

// Key returns the stream's key. It allocates only with a tenant or a boundary.
func (a Address) Key() StreamKey {
	if a.Boundary == "" {
		return StreamKey(a.RecordKey())
	}

	return StreamKey(a.RecordKey() + "/" + a.Aggregate + "/" + string(a.Stream))
}

// In returns the address of the stream that has this key in a log. It does not check its parts.
func (k StreamKey) In(log string) Address {
	tenant, rest, found := strings.Cut(string(k), "/")
	if !found {
		return Address{Aggregate: log, Stream: StreamID(k)}
	}

	aggregate, id, found := strings.Cut(rest, "/")
	if !found {
		return Address{Tenant: tenant, Aggregate: log, Stream: StreamID(rest)}
	}
	if tenant == NoTenant {
		tenant = ""
	}

	return Address{Tenant: tenant, Boundary: log, Aggregate: aggregate, Stream: StreamID(id)}
}

// Check returns an error that wraps ErrInvalid if the ID is not valid, or there is a tenant that is not.
func (a Address) Check() error {
	if a.Tenant != "" {
		if err := CheckTenant(a.Tenant); err != nil {
			return err
		}
	}

	return CheckStreamID(a.Stream)
}

// Origin returns the Command.Origin of what follows from the stream's event with a version, if a caller's command has
// appended it.
func (a Address) Origin(v Version) string { return EventID(StreamID(a.String()), v) }
