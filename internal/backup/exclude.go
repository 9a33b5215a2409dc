package backup

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Exclusions counts the effects of Options.WithoutTenants and Options.WithoutAggregates.
type Exclusions struct {
	// LeftOut is the number of events that are not restored.
	LeftOut int64 `json:"leftOut"`
	// Anonymized is the number of events from which details of an excluded tenant were removed. These events are in
	// shared streams, which are the streams without a tenant.
	Anonymized int64 `json:"anonymized,omitempty"`
	// Mentions is the number of events in shared streams whose data or stream ID contains the name of an excluded
	// tenant. A restore never changes these events. MentionedIn lists the first ten of their streams.
	Mentions    int64    `json:"mentions,omitempty"`
	MentionedIn []string `json:"mentionedIn,omitempty"`
}

// maxMentionedIn is the maximum length of Exclusions.MentionedIn.
const maxMentionedIn = 10

// excluder removes tenants and aggregate types from the commands of one pass over the source.
type excluder struct {
	Exclusions
	// tenants and aggregates are the names to exclude.
	tenants, aggregates []string
	// foundTenants and foundAggregates contain the excluded names that occur in the source.
	foundTenants, foundAggregates map[string]bool
	// origins identifies the events in shared streams that a principal of an excluded tenant has caused. Reactions to
	// these events inherit the correlation ID and the trace, so they must be anonymized, too.
	origins spill.Map[string]
}

func newExcluder(o Options) *excluder {
	return &excluder{
		tenants:         o.WithoutTenants,
		aggregates:      o.WithoutAggregates,
		foundTenants:    map[string]bool{},
		foundAggregates: map[string]bool{},
	}
}

// apply removes the excluded data from a command, and reports whether the command is still to be restored.
func (x *excluder) apply(cmd *command) bool {
	if tenant := cmd.events[0].Tenant; slices.Contains(x.tenants, tenant) {
		x.foundTenants[tenant] = true
		for i := range cmd.events {
			x.excludesAggregate(cmd.events[i].Aggregate) // called only to record that the type occurs
		}

		if !cmd.isEventless() {
			x.LeftOut += int64(len(cmd.events))
		}

		return false
	}

	x.noteOrigins(cmd) // before events are dropped, because reactions to a dropped event may be kept
	if len(x.aggregates) > 0 && !x.dropAggregates(cmd) {
		return false
	}
	if len(x.tenants) > 0 && cmd.events[0].Tenant == "" {
		return x.anonymize(cmd)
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

// excludesAggregate reports whether an aggregate type is excluded. If so, it also records that the type occurs in the
// source.
func (x *excluder) excludesAggregate(name string) bool {
	if !slices.Contains(x.aggregates, name) {
		return false
	}

	x.foundAggregates[name] = true
	return true
}

// dropAggregates removes the events of excluded aggregate types, and reports whether any event remains.
func (x *excluder) dropAggregates(cmd *command) bool {
	if cmd.isEventless() {
		return !x.excludesAggregate(cmd.events[0].Aggregate)
	}

	subjectExcluded := x.excludesAggregate(cmd.events[0].Target().Aggregate)
	originalCount := len(cmd.events)
	cmd.events = slices.DeleteFunc(cmd.events, func(e event.Envelope) bool { return x.excludesAggregate(e.Aggregate) })
	x.LeftOut += int64(originalCount - len(cmd.events))

	if len(cmd.events) > 0 && (len(cmd.events) < originalCount || subjectExcluded) {
		repairTransaction(cmd, subjectExcluded)
	}

	return len(cmd.events) > 0
}

// repairTransaction makes the remaining events of a transaction a valid command. subjectExcluded means that the stream
// to which the transaction was sent is left out.
func repairTransaction(cmd *command, subjectExcluded bool) {
	first := cmd.events[0]
	transaction := first.Transaction
	if subjectExcluded {
		transaction.Aggregate = first.Aggregate
		transaction.Stream = first.Stream
		cmd.digest = nil // the command cannot be repeated without its target
	}

	// If only the target's events remain, make them an ordinary command. A transaction needs a boundary, which the
	// application may have removed together with the excluded types.
	target := event.Address{Tenant: first.Tenant, Aggregate: transaction.Aggregate, Stream: transaction.Stream}
	if !slices.ContainsFunc(cmd.events, func(e event.Envelope) bool { return e.Address() != target }) {
		transaction = event.Transaction{}
	}

	for i := range cmd.events {
		cmd.events[i].Transaction = transaction
		cmd.events[i].LastOfCommand = i == len(cmd.events)-1
	}
}

// anonymize removes the details of excluded tenants from a command of a shared stream, and reports whether the
// command is still needed. Its events must stay, because the stream's state depends on them.
func (x *excluder) anonymize(cmd *command) bool {
	caused := x.causedByTenant(&cmd.events[0])
	if cmd.isEventless() {
		return !caused
	}

	for i := range cmd.events {
		e := &cmd.events[i]
		x.noteMention(e)
		unitRemoved := x.removeUnit(e, caused)
		if caused {
			x.removeCause(e)
			cmd.digest = nil
		}

		if caused || unitRemoved {
			x.Anonymized++
		}
	}

	return true
}

// causedByTenant reports whether a principal or an event of an excluded tenant has led to a shared event.
func (x *excluder) causedByTenant(e *event.Envelope) bool {
	return x.principalOfTenant(e.Principal) || x.originInTenant(e.Origin) || x.origins.Has(e.Origin)
}

// noteOrigins adds the events of a command to x.origins if a principal of an excluded tenant has sent the command
// directly to a shared stream. Such events can begin a chain of reactions.
func (x *excluder) noteOrigins(c *command) {
	first := &c.events[0]
	if c.isEventless() || first.Tenant != "" || first.Origin != "" || !x.principalOfTenant(first.Principal) {
		return
	}

	for i := range c.events {
		x.origins.Set(c.events[i].ChainOrigin(), spill.Value{})
	}
}

// removeCause clears the attributes that link an event to an excluded tenant.
func (x *excluder) removeCause(e *event.Envelope) {
	if x.originInTenant(e.Origin) {
		e.Origin = ""
	}
	if x.principalOfTenant(e.Principal) {
		e.Principal = ""
	}

	if !wire.IsPermanentID(e.CausationID) { // That ID is a hash, and its input may be restored.
		e.CausationID = ""
	}

	e.CorrelationID = ""
	e.TraceParent = ""
	e.Metadata = nil
}

// removeUnit removes the unit of an experiment if the unit belongs to an excluded tenant, and reports whether it did.
// The unit is the ID, such as a user's ID, for which the variant was chosen.
func (x *excluder) removeUnit(e *event.Envelope, causedByTenant bool) bool {
	assignment, unit, found := strings.Cut(e.Variant, "@")
	if !found || (!causedByTenant && !x.qualifiedByTenant(unit)) {
		return false
	}

	e.Variant = assignment
	return true
}

// principalOfTenant reports whether a principal belongs to an excluded tenant. Such a principal has the form
// "user:<tenant>/<id>" or "service:<tenant>/<id>".
func (x *excluder) principalOfTenant(principal string) bool {
	_, id, _ := strings.Cut(principal, ":")
	return x.qualifiedByTenant(id)
}

// originInTenant reports whether an origin is an event of an excluded tenant. Such an origin has the form
// "<tenant>/<aggregate>/<stream>/<version>", with three slashes. An origin in a shared stream has only two.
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

// noteMention counts an event if its data or stream ID contains the name of an excluded tenant.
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
