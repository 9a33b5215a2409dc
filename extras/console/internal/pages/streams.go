package pages

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// streamEvent is an event as the API lists it.
type streamEvent struct {
	ID, Type, RecordedType   string
	Sequence                 int64
	Time, RecordedTime       time.Time
	CausationID              string
	CorrelationID, Principal string
	Metadata                 map[string]string
	Assignment               *struct{ Experiment, Variant, Unit string }
	Transaction              *struct{ Type, Aggregate, Stream string }
	Position                 string
	Data                     json.RawMessage
	Problem                  *api.Problem
}

// Correlation returns the ID that related events have in common: their correlation ID, or the ID of the first command
// if it was sent without one.
func (e *streamEvent) Correlation() string { return cmp.Or(e.CorrelationID, e.CausationID) }

// Name returns the type without its package, such as OrderPlaced.
func (e *streamEvent) Name() string {
	name := e.Type
	if !strings.Contains(name, ".") { // retired or unreadable
		name = cmp.Or(e.RecordedType, name)
	}

	return name[strings.LastIndexByte(name, '.')+1:]
}

// Backdated reports whether the event happened more than a minute before it was recorded.
func (e *streamEvent) Backdated() bool { return e.RecordedTime.Sub(e.Time) > time.Minute }

// stateAt is the state of a stream at one version, as the API returns it.
type stateAt struct {
	Version    int64
	RecordedAt time.Time
	Omitted    *api.OmittedVersions
	State      json.RawMessage
}

// streamData is the data of a stream's page.
type streamData struct {
	Aggregate *aggregate
	ID        string
	Latest    int64     // the stream's current version
	LatestAt  time.Time // when that version was recorded
	Now       summary   // the stream's current status
	Version   int64     // the selected version
	State     []line
	Events    []streamEvent
	Event     *streamEvent // the event that led to Version
	EventData []line       // the event's data
	From, To  int64        // first and last of the listed events
	// At is the requested time, or zero if a version was requested. Effective is true if At refers to the time when
	// events happened, rather than when they were recorded.
	At        time.Time
	Effective bool
	// Omitted names the versions before Version that the state at an effective time leaves out, or is nil.
	Omitted *api.OmittedVersions
	// With is the version that Version is compared with side by side, or 0.
	With   int64
	Note   string // a message about the selected version or time
	Folded bool   // parts of the state are left out
	// Stale is the reason why later events may be missing, as in the header Cqrs-Stale.
	Stale string
	// RejectedPager leads to the earlier and later pages of rejected commands.
	RejectedPager pager
	// Previews are the outcomes that the aggregate's commands would have now.
	Previews previews
	Work     streamWork
	Unread   []unreadEvents
	// Deadlines are those of the current state, whichever version is selected.
	Deadlines []pendingDeadline
	// Age is the time since the stream's first event was recorded.
	Age time.Duration
	// rejected contains the rejected commands, by the version that the stream had at the time.
	rejected map[int64][]streamRejection
}

// summary contains the data for the sentence that describes the stream's current status.
type summary struct {
	Status string
	// Since is the event that led to this status, or the last event if the state has no status.
	Since *streamEvent
	// Longer is true if the search ended after maxStatusLookback versions, so the status may be older than Since.
	Longer bool
	// Rejected is the last command that was rejected because of the state, or nil.
	Rejected *streamRejection
}

// previews are the outcomes that commands would have now.
type previews []api.Preview

// IsEmpty reports whether the API has responded that the user may send no command to the stream.
func (p previews) IsEmpty() bool { return p != nil && len(p) == 0 }

// WithAccepted returns the previews whose Accepted field has the given value.
func (p previews) WithAccepted(accepted bool) previews {
	return slices.DeleteFunc(slices.Clone(p), func(v api.Preview) bool { return v.Accepted != accepted })
}

// RejectedAfter returns the commands that were rejected after an event, the oldest first. Version 0 selects those
// before the first event.
func (d *streamData) RejectedAfter(version int64) []streamRejection { return d.rejected[version] }

// Earlier returns a version on the previous page of events, or 0 if this is the first page.
func (d *streamData) Earlier() int64 { return max(d.From-1, 0) }

// Later returns a version on the next page of events, or 0 if this is the last page.
func (d *streamData) Later() int64 {
	if d.To >= d.Latest {
		return 0
	}

	return d.To + 1
}

// Counted reports whether the selected state includes an event.
func (d *streamData) Counted(e streamEvent) bool {
	if d.Effective && !d.At.IsZero() {
		return !e.Time.After(d.At)
	}

	return e.Sequence <= d.Version
}

// PastDays returns the days of the last week at whose end the stream existed, as numbers of days before today. It
// counts whole periods of 24 hours, so the result holds in every time zone.
func (d *streamData) PastDays() []int {
	const daysPerWeek = 7
	var days []int
	for ago := range min(daysPerWeek, int(d.Age/(24*time.Hour))) {
		days = append(days, ago+1)
	}

	return days
}

// eventsPerPage is the number of events on a page.
const eventsPerPage = 100

// firstListed returns the sequence of the first event to list for a version. The result changes in steps, so the list
// rarely moves while the user goes from version to version.
func firstListed(version, latest int64) int64 {
	const step = eventsPerPage / 2
	// Round the version down to a multiple of step, and begin half a step earlier to show some preceding events.
	aroundVersion := (version-1)/step*step - step/2 + 1
	lastPage := latest - eventsPerPage + 1
	return max(1, min(aroundVersion, lastPage))
}

// aggregate returns the aggregate type and the stream ID in the request's path.
func (c *call) aggregate() (*aggregate, string, error) {
	known, err := c.loadCatalog()
	if err != nil {
		return nil, "", err
	}

	agg := known.findAggregate(c.r.PathValue("aggregate"))
	if agg == nil {
		names := make([]string, len(known.Aggregates))
		for i, k := range known.Aggregates {
			names[i] = k.Name
		}

		return nil, "", notFound("This type does not exist. The types are " + strings.Join(names, ", ") + ".")
	}

	return agg, c.r.PathValue("id"), nil
}

// stream shows a stream's events, and its state at any version or time.
func (c *call) stream() error {
	agg, id, err := c.aggregate()
	if err != nil {
		return err
	}

	path := "/v1/" + agg.Plural + "/" + url.PathEscape(id)
	if agg.HasStateEndpoint && !c.session.MayReadHistory(agg.Name) {
		return c.renderCurrentState(agg, id, path)
	}
	if c.respondIfUnchanged(agg, id, path) {
		return nil
	}

	data := &streamData{Aggregate: agg, ID: id}
	var latest stateAt
	header, err := c.requestAsUser(http.MethodGet, path+"/state", nil, &latest)
	rejection, isProblem := errors.AsType[*api.Problem](err)
	historyDenied := isProblem && rejection.Status == http.StatusForbidden
	if historyDenied && agg.HasStateEndpoint {
		c.rememberNoHistory(agg.Name)
		return c.renderCurrentState(agg, id, path)
	}

	if c.confirmation().isUnread(rejection) {
		return c.renderUnread(agg, id)
	}
	if isProblem && rejection.Status == http.StatusNotFound {
		return c.missingStream(agg, id)
	}
	if err != nil {
		return err
	}

	data.Latest = latest.Version
	data.LatestAt = latest.RecordedAt
	data.Stale = header.Get("Cqrs-Stale")
	chosen, err := c.selectedState(data, path, latest)
	if err != nil {
		return err
	}

	data.Version = chosen.Version
	data.Omitted = chosen.Omitted
	data.From = firstListed(data.Version, data.Latest)

	var before stateAt // the state that the chosen state is compared with
	var events struct{ Items []streamEvent }
	var rejections rejectionPage
	loadRejections := func(c *call) (err error) {
		rejections, err = c.loadRejections(path, c.r.URL.Query().Get("refused"))
		return err
	}
	loadEvents := func(c *call) error {
		return c.get(fmt.Sprintf("%s/events?after=%d&limit=%d", path, data.From-1, eventsPerPage), &events)
	}
	loadBaseState := func(c *call) error {
		base := data.With
		if base == 0 && data.At.IsZero() {
			base = data.Version - 1
		}
		if base < 1 {
			return nil
		}

		return c.get(fmt.Sprintf("%s/state?version=%d", path, base), &before)
	}
	loadPreviews := func(c *call) (err error) {
		data.Previews, err = c.previews(path)
		return err
	}
	loadSummary := func(c *call) error { return c.summarize(data, path, latest) }
	loadWork := func(c *call) (err error) {
		data.Work = c.workOf(agg, id, path)
		data.Unread, err = c.findUnread(path, data.Latest, data.Work.Paused)
		return err
	}
	err = c.concurrently(loadRejections, loadEvents, loadBaseState, loadPreviews, loadSummary, loadWork)
	if err != nil {
		return err
	}

	data.RejectedPager = c.rejectionPager(agg, id, rejections)
	if c.r.URL.Query().Get("refused") == "" {
		data.Now.Rejected = rejections.lastDecided()
	}

	data.Deadlines = pendingDeadlines(data.Work.Deadlines, latest.State)
	data.setEvents(events.Items)
	data.setRejections(rejections.Items)
	if data.Age, err = c.ageOf(path, data.Events); err != nil {
		return err
	}

	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	data.setLines(known, before, chosen, c.r.URL.Query().Has("all"))
	result := page{Title: agg.Name + "/" + id, Active: agg.Plural, Data: data}
	result.Done = c.confirmation().above(data.Version)
	if !c.r.URL.Query().Has("refused") { // pages of earlier rejections do not change
		c.w.Header().Set("ETag", streamETag(data.Latest, rejections.Items, data.Work))
		result.Live = liveInterval
	}

	return c.render("stream", result)
}

// setEvents sets the listed events, and selects the event that led to the chosen version.
func (d *streamData) setEvents(events []streamEvent) {
	d.Events = events
	d.To = d.From + int64(len(events)) - 1
	for i := range events {
		if events[i].Sequence == d.Version {
			d.Event = &events[i]
		}
	}
}

// ageOf returns the time since the first event of a stream was recorded. It requests that event unless it is listed.
func (c *call) ageOf(path string, listed []streamEvent) (time.Duration, error) {
	if len(listed) > 0 && listed[0].Sequence == 1 {
		return c.cfg.Now().Sub(listed[0].RecordedTime), nil
	}

	first, found, err := c.firstEvent(path)
	if !found {
		return 0, err
	}

	return c.cfg.Now().Sub(first.RecordedTime), nil
}

// firstEvent requests the first event of the stream with the given path in the API.
func (c *call) firstEvent(path string) (first streamEvent, found bool, err error) {
	var events struct{ Items []streamEvent }
	if err := c.get(path+"/events?after=0&limit=1", &events); err != nil || len(events.Items) == 0 {
		return streamEvent{}, false, err
	}

	return events.Items[0], true, nil
}

// setLines sets the lines of the selected event and of the chosen state. The lines mark the changes since the state in
// the "before" parameter. Long runs of unchanged items are folded unless showAll is true.
func (d *streamData) setLines(known *catalog, before, chosen stateAt, showAll bool) {
	if d.Event != nil {
		d.EventData = known.addStreamLinks(plainLines(parseTree(known.eventWithZeros(d.Event.Type, d.Event.Data))))
	}

	state := parseTree(d.Aggregate.stateWithZeros(chosen.State)).without("id", "version")
	if d.At.IsZero() {
		base := parseTree(d.Aggregate.stateWithZeros(before.State)).without("id", "version")
		d.State = diffLines(base, state, showAll)
	} else { // no diff, because the last event is not necessarily the one that changed the state
		d.State = plainLines(state)
	}

	d.State = known.addStreamLinks(d.State)
	d.Folded = slices.ContainsFunc(d.State, func(l line) bool { return l.Change == "folded" })
}

// ignoreRejection returns nil if err is a problem with a status below 500. It is for requests whose result is optional
// for a page.
func ignoreRejection(err error) error {
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Status < http.StatusInternalServerError {
		return nil
	}

	return err
}

// streamETag returns the ETag of a stream's page, which depends on the last event, the last rejected command, and the
// work of the stream.
func streamETag(latest int64, rejected []streamRejection, work streamWork) string {
	last := ""
	if len(rejected) > 0 {
		last = fmt.Sprint(rejected[0].CommandID, "@", rejected[0].Offset)
	}

	encoded, _ := json.Marshal(work) // cannot fail, because the work was decoded from JSON
	return fmt.Sprintf(`"%d-%08x"`, latest, crc32.ChecksumIEEE(append(encoded, last...)))
}

// respondIfUnchanged responds with 304 Not Modified and returns true if the request's ETag is still current. The check
// takes at most six requests, whereas rendering the page takes many.
func (c *call) respondIfUnchanged(agg *aggregate, id, path string) bool {
	tag := c.r.Header.Get("If-None-Match")
	var latest int64
	if _, err := fmt.Sscanf(tag, `"%d-`, &latest); err != nil {
		return false
	}

	var events struct{ Items []json.RawMessage }
	var rejected struct{ Items []streamRejection }
	var work streamWork
	err := c.concurrently(
		func(c *call) error { return c.get(fmt.Sprintf("%s/events?after=%d&limit=1", path, latest), &events) },
		func(c *call) error {
			return ignoreRejection(c.get(path+"/commands?limit=1&outcome=refused", &rejected))
		},
		func(c *call) error {
			work = c.workOf(agg, id, path)
			return nil
		},
	)
	if err != nil || len(events.Items) > 0 || streamETag(latest, rejected.Items, work) != tag {
		return false
	}

	c.writeCookies()
	c.w.Header().Set("ETag", tag)
	c.w.WriteHeader(http.StatusNotModified)
	return true
}

// previews returns the outcomes that the commands would have now. If the API rejects the request, the result is nil,
// and the page offers all commands that the user may send to any stream.
func (c *call) previews(path string) (previews, error) {
	var list struct{ Items previews }
	err := ignoreRejection(c.get(path+"/preview", &list))
	return list.Items, err
}

// maxStatusLookback is how many versions are searched for the beginning of a status.
const maxStatusLookback = 10

// summarize finds the event that gave the stream its current status.
func (c *call) summarize(data *streamData, path string, latest stateAt) error {
	data.Now.Status = data.Aggregate.statusOf(latest.State)
	firstVersion := latest.Version
	for ; data.Now.Status != "" && firstVersion > 1; firstVersion-- {
		data.Now.Longer = latest.Version-firstVersion == maxStatusLookback
		if data.Now.Longer {
			break
		}

		var previous stateAt
		if err := c.get(fmt.Sprintf("%s/state?version=%d", path, firstVersion-1), &previous); err != nil {
			return err
		}

		if data.Aggregate.statusOf(previous.State) != data.Now.Status {
			break
		}
	}

	var events struct{ Items []streamEvent }
	err := c.get(fmt.Sprintf("%s/events?after=%d&limit=1", path, firstVersion-1), &events)
	if len(events.Items) > 0 {
		data.Now.Since = &events.Items[0]
	}

	return err
}

// renderCurrentState shows the current state of a stream to users who may not see its history.
func (c *call) renderCurrentState(agg *aggregate, id, path string) error {
	data := &streamData{Aggregate: agg, ID: id}
	var state json.RawMessage
	loadState := func(c *call) error { return c.get(path, &state) }
	loadPreviews := func(c *call) (err error) {
		data.Previews, err = c.previews(path)
		return err
	}
	err := c.concurrently(loadState, loadPreviews)
	failure, isProblem := errors.AsType[*api.Problem](err)
	if c.confirmation().isUnread(failure) {
		return c.renderUnread(agg, id)
	}
	if isProblem && failure.Status == http.StatusNotFound {
		return c.renderMissing(data)
	}
	if err != nil {
		return err
	}

	data.State = plainLines(parseTree(agg.stateWithZeros(state)))
	data.Now.Status = agg.statusOf(state)
	const refreshSeconds = 5
	return c.render("stream", page{
		Title:  agg.Name + "/" + id,
		Active: agg.Plural,
		Live:   refreshSeconds,
		Done:   c.confirmation().above(gjson.GetBytes(state, "version").Int()),
		Data:   data,
	})
}

// selectedState returns the state that the URL parameters select. If they are missing or invalid, it returns the latest
// state.
func (c *call) selectedState(data *streamData, path string, latest stateAt) (stateAt, error) {
	query := c.r.URL.Query()
	if text := query.Get("at"); text != "" {
		isPicked := query.Has("picked") && len(text) == len(minuteLayout)
		if isPicked { // A time picker omits seconds that are zero, but does not mean the whole minute.
			text += ":00"
		}

		at, err := c.zone.end(text)
		if err != nil {
			data.Note = "“" + text +
				"” is not a time such as 2026-01-31 or 2026-01-31 12:00. This is the latest version."
			return latest, nil
		}

		data.At = at
		data.Effective = query.Get("as") == "effective"
		timeParam := "recordedAt"
		if data.Effective {
			timeParam = "effectiveAt"
		}

		var state stateAt
		err = c.get(path+"/state?"+url.Values{timeParam: {at.Format(time.RFC3339Nano)}}.Encode(), &state)
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == "not_yet" {
			data.Note = "There were no events yet at this time."
			return stateAt{}, nil
		}

		return state, err
	}

	// versionParam returns the version in a URL parameter, or 0 if the parameter is missing or invalid.
	versionParam := func(name string) int64 {
		text := strings.TrimSpace(query.Get(name))
		if text == "" {
			return 0
		}

		number, err := strconv.ParseInt(text, 10, 64)
		if err == nil && number >= 1 && number <= latest.Version {
			return number
		}

		data.Note = fmt.Sprintf("There is no version “%s”. The versions are 1 to %d.", text, latest.Version)
		return 0
	}
	if sent := c.confirmation(); sent != nil && sent.version > latest.Version { // the page says that it is behind
		return latest, nil
	}

	data.With = versionParam("with")
	number := versionParam("version")
	if number == 0 || number == latest.Version {
		return latest, nil
	}

	var state stateAt
	err := c.get(fmt.Sprintf("%s/state?version=%d", path, number), &state)
	return state, err
}
