package backup

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Exclusions counts the effects of Options.WithoutTenants and Options.WithoutAggregates.
type Exclusions struct {
	// LeftOut is the number of events that are not restored.
	LeftOut int64 `json:"leftOut"`
	// Anonymized is the number of events in shared streams whose metadata about an excluded tenant was removed.
	Anonymized int64 `json:"anonymized,omitempty"`
	// Mentions is the number of events in shared streams whose data or stream ID contains the name of an excluded
	// tenant. A restore never changes these events. MentionedIn lists the first ten of their streams.
	Mentions    int64    `json:"mentions,omitempty"`
	MentionedIn []string `json:"mentionedIn,omitempty"`
}

const maxMentionedIn = 10

// excluder removes tenants and aggregate types from the commands of one pass over the source.
type excluder struct {
	Exclusions
	tenants, aggregates []string
	// foundTenants and foundAggregates contain the excluded names that occur in the source.
	foundTenants, foundAggregates map[string]bool
	// origins are the shared events of excluded principals. Reactions to these events have inherited their correlation
	// ID and trace.
	origins map[string]bool
}

func newExcluder(o Options) *excluder {
	return &excluder{
		tenants:         o.WithoutTenants,
		aggregates:      o.WithoutAggregates,
		foundTenants:    map[string]bool{},
		foundAggregates: map[string]bool{},
		origins:         map[string]bool{},
	}
}

// apply changes a command to its restored form, and reports whether anything of it is left.
func (x *excluder) apply(c *command) bool {
	if tenant := c.events[0].Tenant; slices.Contains(x.tenants, tenant) {
		x.foundTenants[tenant] = true
		for i := range c.events {
			x.excludesAggregate(c.events[i].Aggregate)
		}

		if !c.isEventless() {
			x.LeftOut += int64(len(c.events))
		}

		return false
	}

	x.noteOrigins(c) // before events are dropped, because reactions to a dropped event may be kept
	if len(x.aggregates) > 0 && !x.dropAggregates(c) {
		return false
	}
	if len(x.tenants) > 0 && c.events[0].Tenant == "" {
		return x.anonymize(c)
	}

	return true
}

// checkUsed rejects names that have matched nothing, because they are probably misspelled.
func (x *excluder) checkUsed() error {
	for _, tenant := range x.tenants {
		if tenant == "" || !x.foundTenants[tenant] {
			return fmt.Errorf("%w: there is no tenant %q to leave out", event.ErrInvalid, tenant)
		}
	}

	for _, name := range x.aggregates {
		if !x.foundAggregates[name] {
			return fmt.Errorf("%w: there is no aggregate type %q to leave out", event.ErrInvalid, name)
		}
	}

	return nil
}

func (x *excluder) excludesAggregate(name string) bool {
	if !slices.Contains(x.aggregates, name) {
		return false
	}

	x.foundAggregates[name] = true
	return true
}

// dropAggregates removes the events of excluded aggregate types, and reports whether the command has others.
func (x *excluder) dropAggregates(c *command) bool {
	if c.isEventless() {
		return !x.excludesAggregate(c.events[0].Aggregate)
	}

	subjectExcluded := x.excludesAggregate(c.events[0].Subject().Aggregate)
	before := len(c.events)
	c.events = slices.DeleteFunc(c.events, func(e event.Envelope) bool { return x.excludesAggregate(e.Aggregate) })
	x.LeftOut += int64(before - len(c.events))

	if len(c.events) > 0 && (len(c.events) < before || subjectExcluded) {
		repairTransaction(c, subjectExcluded)
	}

	return len(c.events) > 0
}

// repairTransaction makes the remaining events of a transaction a valid command.
func repairTransaction(c *command, subjectExcluded bool) {
	first := c.events[0]
	transaction := first.Transaction
	if subjectExcluded {
		transaction.Aggregate = first.Aggregate
		transaction.Stream = first.Stream
		c.digest = nil // the command cannot be repeated without its subject
	}

	// With one stream left, the application may no longer have a boundary.
	subject := event.Address{Tenant: first.Tenant, Aggregate: transaction.Aggregate, Stream: transaction.Stream}
	if !slices.ContainsFunc(c.events, func(e event.Envelope) bool { return e.Address() != subject }) {
		transaction = event.Transaction{}
	}

	for i := range c.events {
		c.events[i].Transaction = transaction
		c.events[i].LastOfCommand = i == len(c.events)-1
	}
}

// anonymize removes the metadata about excluded tenants from a command of a shared stream, and reports whether the
// command is still needed. Its events must stay, because the stream's state depends on them.
func (x *excluder) anonymize(c *command) bool {
	caused := x.causedByTenant(&c.events[0])
	if c.isEventless() {
		return !caused
	}

	for i := range c.events {
		e := &c.events[i]
		x.noteMention(e)
		unitRemoved := x.removeUnit(e, caused)
		if caused {
			x.removeCause(e)
			c.digest = nil
		}

		if caused || unitRemoved {
			x.Anonymized++
		}
	}

	return true
}

// causedByTenant reports whether a principal or an event of an excluded tenant has led to a shared event.
func (x *excluder) causedByTenant(e *event.Envelope) bool {
	return x.principalOfTenant(e.Principal) || x.originInTenant(e.Origin) || x.origins[e.Origin]
}

// noteOrigins remembers the shared events with which a principal of an excluded tenant has begun a chain of reactions.
func (x *excluder) noteOrigins(c *command) {
	first := &c.events[0]
	if c.isEventless() || first.Tenant != "" || first.Origin != "" || !x.principalOfTenant(first.Principal) {
		return
	}

	for i := range c.events {
		x.origins[c.events[i].ChainOrigin()] = true
	}
}

func (x *excluder) removeCause(e *event.Envelope) {
	if x.originInTenant(e.Origin) {
		e.Origin = ""
	}
	if x.principalOfTenant(e.Principal) {
		e.Principal = ""
	}

	e.CausationID = ""
	e.CorrelationID = ""
	e.TraceParent = ""
}

// removeUnit removes the unit of an experiment if the unit belongs to an excluded tenant, and reports whether it did.
func (x *excluder) removeUnit(e *event.Envelope, causedByTenant bool) bool {
	assignment, unit, found := strings.Cut(e.Variant, "@")
	if !found || (!causedByTenant && !x.qualifiedByTenant(unit)) {
		return false
	}

	e.Variant = assignment
	return true
}

// principalOfTenant recognizes "user:<tenant>/<id>" and "service:<tenant>/<id>".
func (x *excluder) principalOfTenant(principal string) bool {
	_, id, _ := strings.Cut(principal, ":")
	return x.qualifiedByTenant(id)
}

// originInTenant recognizes "<tenant>/<aggregate>/<stream>/<version>". The origin of a shared stream has three parts.
func (x *excluder) originInTenant(origin string) bool {
	return strings.Count(origin, "/") == 3 && x.qualifiedByTenant(origin)
}

// qualifiedByTenant reports whether a name begins with an excluded tenant and a slash.
func (x *excluder) qualifiedByTenant(name string) bool {
	tenant, _, found := strings.Cut(name, "/")
	if !found || !slices.Contains(x.tenants, tenant) {
		return false
	}

	x.foundTenants[tenant] = true
	return true
}

func (x *excluder) noteMention(e *event.Envelope) {
	mentioned := slices.ContainsFunc(x.tenants, func(tenant string) bool {
		return bytes.Contains(e.Data, []byte(tenant)) || strings.Contains(string(e.Stream), tenant)
	})
	if !mentioned {
		return
	}

	x.Mentions++
	if stream := e.Address().String(); len(x.MentionedIn) < maxMentionedIn && !slices.Contains(x.MentionedIn, stream) {
		x.MentionedIn = append(x.MentionedIn, stream)
	}
}
