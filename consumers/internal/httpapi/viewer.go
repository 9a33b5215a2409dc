package httpapi

import (
	"context"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// viewer decides what a caller may know about jobs. A job is visible to those who may read the history of all streams
// of its aggregate type, in its tenant.
type viewer struct {
	caller principal.Principal
	// tenant is that of the caller, or the one that a service has chosen.
	tenant string
	// types tells, for each aggregate type that the API serves, whether its jobs are visible.
	types map[string]bool
	// seesAllStreams is true if the jobs of all these types are visible, in all tenants.
	seesAllStreams bool
	// seesForeign is true if the caller also sees what no policy for a history covers: the records of inbound topics,
	// and the aggregate types that the API does not serve.
	seesForeign bool
}

// viewerOf returns the viewer for the caller in ctx. As for all shared resources, the roles of a tenant's user have the
// prefix "tenant:", so a tenant's administrator has no access unless a policy grants it.
func (h *handler) viewerOf(ctx context.Context) viewer {
	caller := principal.FromContext(ctx)
	v := viewer{caller: caller, tenant: principal.Tenant(ctx), types: map[string]bool{}}
	v.seesAllStreams = v.tenant == ""
	for _, typ := range h.aggregates {
		// The jobs of shared streams can concern any tenant, so a tenant's users do not see them.
		isInReach := caller.MayChooseTenant() || typ.Tenanted == (caller.Tenant != "")
		v.types[typ.Name] = isInReach && h.guard.Scope(caller, typ.Plural+".history").IsAll()
		v.seesAllStreams = v.seesAllStreams && v.types[typ.Name]
	}

	v.seesForeign = v.seesAllStreams && h.guard.Scope(caller, operatorapi.Repair).IsAll()
	return v
}

func (v viewer) sees(subject jobs.Subject) bool {
	if subject.Stream == "" {
		return v.seesForeign
	}

	return v.seesStream(subject.Address())
}

func (v viewer) seesStream(address event.Address) bool {
	isVisible, isServed := v.types[address.Aggregate]
	switch {
	case !isServed:
		return v.seesForeign
	case address.Tenant == "":
		return isVisible && v.caller.Tenant == ""
	case v.tenant == "":
		return isVisible && v.caller.MayChooseTenant()
	default:
		return isVisible && address.Tenant == v.tenant
	}
}

// visibility returns the streams for which seesStream is true.
func (v viewer) visibility() jobs.Visibility {
	if v.seesForeign {
		return jobs.AllStreams()
	}

	visible := jobs.Visibility{AllTenants: v.tenant == "" && v.caller.MayChooseTenant()}
	if v.caller.Tenant == "" {
		visible.Tenants = append(visible.Tenants, "")
	}
	if v.tenant != "" {
		visible.Tenants = append(visible.Tenants, v.tenant)
	}

	for name, isVisible := range v.types {
		if isVisible {
			visible.Aggregates = append(visible.Aggregates, name)
		}
	}

	return visible
}

// disclosedJob returns a visible job without what the caller may not know.
func (v viewer) disclosedJob(job jobs.Job) jobs.Job {
	if job.Source == jobs.SourceRecords && !v.seesForeign {
		job.Key = ""
	}
	if job.Drop != nil {
		job.Drop = new(v.disclosedAction(*job.Drop))
	}

	return job
}

// disclosedAction removes the texts and the numbers from an action that may also concern jobs, streams or users that
// are not visible. The other actions on a consumer, such as a pause, are already part of the status.
func (v viewer) disclosedAction(action jobs.Action) jobs.Action {
	namesJobs := slices.Contains([]jobs.Verb{jobs.Retry, jobs.Drop, jobs.Redo}, action.Verb)
	isInStatus := action.Consumer != "" && !namesJobs
	if isInStatus || v.seesAllStreams || v.isOwn(action.Author) {
		isHidden := func(name string) bool { return !v.seesStream(jobs.ParseStreamName(name)) }
		action.MoreStreams = action.MoreStreams || slices.ContainsFunc(action.Streams, isHidden)
		action.Streams = slices.DeleteFunc(slices.Clone(action.Streams), isHidden)
		return action
	}

	action.Reason = ""
	action.Details = ""
	action.Applied = 0
	action.Lost = 0
	action.Streams = nil
	action.MoreStreams = false
	return action
}

// isOwn reports whether an author is the caller, or belongs to the caller's tenant.
func (v viewer) isOwn(author jobs.Author) bool {
	if v.caller.Tenant == "" {
		return author.Principal == v.caller.String()
	}

	_, id, _ := strings.Cut(author.Principal, ":")
	return strings.HasPrefix(id, v.caller.Tenant+"/")
}
