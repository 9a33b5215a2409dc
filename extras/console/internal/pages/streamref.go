package pages

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// streamRef names the target of a command or a job. A refused command can name anything, so not every target has a
// page.
type streamRef struct {
	Name string
	// Path is empty if the user can open no page for the stream.
	Path string

	address event.Address
}

// CommandPath returns the address of the page of a command to the stream, or "".
func (r streamRef) CommandPath(commandID string) string {
	if r.Path == "" {
		return ""
	}

	path := "/outcomes/" + r.address.Aggregate + "/" + string(r.address.Stream)
	return pageAddress(path, url.Values{"command": {commandID}})
}

// refTo returns the reference to a stream. Its page needs a valid ID, a type that the API serves, and the user's
// tenant.
func (c *call) refTo(address event.Address) streamRef {
	if address.Tenant == c.session.Tenant {
		address.Tenant = ""
	}

	ref := streamRef{Name: address.Aggregate + "/" + string(address.Stream), address: address}
	if address.Tenant != "" {
		ref.Name = address.Tenant + "/" + ref.Name
		return ref
	}

	known, err := c.loadCatalog()
	if err == nil && known.findAggregate(address.Aggregate) != nil && event.CheckStreamID(address.Stream) == nil {
		ref.Path = Root + "/streams/" + ref.Name // A valid ID needs no escaping.
	}

	return ref
}

// refToRefused returns the reference to the target of a refused command. It has no page if the command's key is
// malformed, or names a tenant without proof.
func (c *call) refToRefused(refusal api.Refusal) streamRef {
	id := event.StreamID(refusal.Stream)
	address := event.Address{Tenant: refusal.Tenant, Aggregate: refusal.Aggregate, Stream: id}
	if ref := c.refTo(address); ref.Path != "" && refusal.ClaimedTenant == "" {
		return ref
	}

	key := refusal.Stream
	if tenant := cmp.Or(refusal.Tenant, refusal.ClaimedTenant); tenant != "" {
		key = tenant + "/" + key
	}

	return streamRef{Name: refusal.Aggregate + ", with the key “" + key + "”"}
}

// splitStreamName splits a name such as "order/o-1" or "orders/o-1". The aggregate is nil for any other text.
func (c *catalog) splitStreamName(text string) (_ *aggregate, id string) {
	kind, id, _ := strings.Cut(text, "/")
	if id == "" {
		return nil, ""
	}

	return c.findByNameOrPlural(kind), id
}

// findByNameOrPlural returns the aggregate that a user has named, or nil.
func (c *catalog) findByNameOrPlural(text string) *aggregate {
	for i, agg := range c.Aggregates {
		if strings.EqualFold(text, agg.Name) || strings.EqualFold(text, agg.Plural) {
			return &c.Aggregates[i]
		}
	}

	return nil
}
