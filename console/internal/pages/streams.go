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
	"sync"
	"time"
)

// streamEvent is an event as the API lists it.
type streamEvent struct {
	ID, Type, RecordedType   string
	Sequence                 int64
	Time, RecordedTime       time.Time
	CausationID              string
	CorrelationID, Principal string
	Assignment               *struct{ Experiment, Variant, Unit string }
	Transaction              *struct{ Type, Aggregate, Stream string }
	Position                 string
	Data                     json.RawMessage
	Problem                  *problem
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

type stateAt struct {
	Version    int64
	RecordedAt time.Time
	State      json.RawMessage
}

// Status returns the member of the state that says in one word what it is.
func (s *stateAt) Status() string {
	var state struct{ Status string }
	_ = json.Unmarshal(s.State, &state) // most states have none
	return state.Status
}

// streamData is the data of a stream's page.
type streamData struct {
	Aggregate *aggregate
	ID        string
	Latest    int64
	LatestAt  time.Time
	Now       summary
	Version   int64 // the selected one
	State     []line
	Events    []streamEvent
	Event     *streamEvent // the one that led to Version
	Says      []line       // the event's data
	From, To  int64        // first and last of the listed events
	// At is the time that was asked for, and zero for a version. Effective is true if it is about when events happened.
	At        time.Time
	Effective bool
	// With is the version that Version is compared with side by side, or 0.
	With   int64
	Note   string
	Folded bool // parts of the state are left out
	// Stale is true if the history has parked the stream, so that later events are missing.
	Stale bool
	// MoreRefused is the cursor of the refused commands before those that are listed.
	MoreRefused string
	Previews    previews
	refused     map[int64][]attempt
}

// summary says in a sentence how the stream is now.
type summary struct {
	Status string
	// Since is the event that led to this status, or the last event if the state has none. Longer is true if the status
	// may be older than that.
	Since  *streamEvent
	Longer bool
	// Refused is the last refused command.
	Refused *attempt
}

// attempt is a command that was refused when the stream was at Version.
type attempt struct {
	CommandID, Command, Code, Detail, Principal string
	Version                                     int64
	RecordedTime                                time.Time
	// Times is how many commands in a row were refused for the same reason.
	Times int
}

// preview is what a command would do now.
type preview struct {
	Command, Code, Detail string
	Accepted              bool
}

type previews []preview

// That returns those that the stream would accept, or refuse.
func (p previews) That(accepted bool) previews {
	return slices.DeleteFunc(slices.Clone(p), func(one preview) bool { return one.Accepted != accepted })
}

// Refused returns the commands that were refused after an event, the oldest first.
func (d *streamData) Refused(version int64) []attempt { return d.refused[version] }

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

// eventsAPage is the number of events on a page.
const eventsAPage = 100

// firstListed returns the first event to list for a version. It changes in steps, so the list rarely moves while the
// user goes from version to version.
func firstListed(version, latest int64) int64 {
	const step = eventsAPage / 2
	return max(1, min((version-1)/step*step-step/2+1, latest-eventsAPage+1))
}

func (c *call) aggregate() (*aggregate, string, error) {
	known, err := c.known()
	if err != nil {
		return nil, "", err
	}

	a := known.of(c.r.PathValue("aggregate"))
	if a == nil {
		names := make([]string, len(known.Aggregates))
		for i, k := range known.Aggregates {
			names[i] = k.Name
		}

		return nil, "", notFound("This type does not exist. The types are " + strings.Join(names, ", ") + ".")
	}

	return a, c.r.PathValue("id"), nil
}

// stream shows a stream's events, and its state at any version or time.
func (c *Console) stream(p *call) error {
	a, id, err := p.aggregate()
	if err != nil {
		return err
	}

	path := "/v1/" + a.Plural + "/" + url.PathEscape(id)
	if a.Shown && !p.session.LooksBack(a.Name) {
		return p.current(a, id, path)
	}
	if p.unchanged(path) {
		return nil
	}

	d := &streamData{Aggregate: a, ID: id}
	var latest stateAt
	header, err := p.as(http.MethodGet, path+"/state", nil, &latest)
	if refused, ok := errors.AsType[*problem](err); ok && refused.Status == http.StatusForbidden && a.Shown {
		p.rememberNoHistory(a.Name)
		return p.current(a, id, path)
	}

	if err != nil {
		return err
	}

	d.Latest = latest.Version
	d.LatestAt = latest.RecordedAt
	d.Stale = header.Get("Cqrs-Stale") != ""
	chosen, err := p.chosen(d, path, latest)
	if err != nil {
		return err
	}

	d.Version = chosen.Version
	d.From = firstListed(d.Version, d.Latest)

	var before stateAt // what the chosen state is compared with
	var events struct{ Items []streamEvent }
	var attempts struct {
		Items  []attempt
		Cursor string
	}
	err = p.together(func(p *call) error {
		ask := url.Values{"outcome": {"refused"}, "limit": {"200"}}
		if cursor := p.r.URL.Query().Get("refused"); cursor != "" {
			ask.Set("cursor", cursor)
		}

		return optional(p.get(path+"/commands?"+ask.Encode(), &attempts))
	}, func(p *call) error {
		return p.get(fmt.Sprintf("%s/events?after=%d&limit=%d", path, d.From-1, eventsAPage), &events)
	}, func(p *call) error {
		base := d.With
		if base == 0 && d.At.IsZero() {
			base = d.Version - 1
		}
		if base < 1 {
			return nil
		}

		return p.get(fmt.Sprintf("%s/state?version=%d", path, base), &before)
	}, func(p *call) (err error) {
		d.Previews, err = p.previews(path)
		return err
	}, func(p *call) error { return p.summarize(d, path, latest) })
	if err != nil {
		return err
	}

	d.refused = byVersion(attempts.Items)
	d.MoreRefused = attempts.Cursor
	if len(attempts.Items) > 0 && p.r.URL.Query().Get("refused") == "" {
		d.Now.Refused = &attempts.Items[0]
	}

	d.Events = events.Items
	d.To = d.From + int64(len(events.Items)) - 1
	for i := range d.Events {
		if d.Events[i].Sequence == d.Version {
			d.Event = &d.Events[i]
		}
	}

	then := parseTree(chosen.State).without("id", "version")
	if d.At.IsZero() {
		d.State = diffLines(parseTree(before.State).without("id", "version"), then, p.r.URL.Query().Has("all"))
	} else { // the last event need not be what changed it
		d.State = plainLines(then)
	}

	known, err := p.known()
	if err != nil {
		return err
	}
	if d.Event != nil {
		d.Says = known.linked(plainLines(parseTree(d.Event.Data)))
	}

	d.State = known.linked(d.State)
	d.Folded = slices.ContainsFunc(d.State, func(l line) bool { return l.Change == "folded" })
	shown := page{Title: a.Name + "/" + id, Active: a.Plural, Data: d}
	if !p.r.URL.Query().Has("refused") { // earlier refusals do not change
		p.w.Header().Set("ETag", tagOf(d.Latest, attempts.Items))
		shown.Live = 2
	}

	return p.render("stream", shown)
}

// optional drops an error that is an answer of the API: the page works without what was asked for.
func optional(err error) error {
	if p, ok := errors.AsType[*problem](err); ok && p.Status < http.StatusInternalServerError {
		return nil
	}

	return err
}

// tagOf identifies what a stream's page shows, by the last event and the last refused command.
func tagOf(latest int64, refused []attempt) string {
	last := ""
	if len(refused) > 0 {
		last = refused[0].CommandID
	}

	return fmt.Sprintf(`"%d-%08x"`, latest, crc32.ChecksumIEEE([]byte(last)))
}

// unchanged answers a page that asks whether it is still current, and returns false if it is not. That takes two short
// queries; the page takes many.
func (c *call) unchanged(path string) bool {
	tag := c.r.Header.Get("If-None-Match")
	var latest int64
	if _, err := fmt.Sscanf(tag, `"%d-`, &latest); err != nil {
		return false
	}

	var events struct{ Items []json.RawMessage }
	var refused struct{ Items []attempt }
	err := c.together(func(c *call) error {
		return c.get(fmt.Sprintf("%s/events?after=%d&limit=1", path, latest), &events)
	},
		func(c *call) error { return optional(c.get(path+"/commands?limit=1&outcome=refused", &refused)) })
	if err != nil || len(events.Items) > 0 || tagOf(latest, refused.Items) != tag {
		return false
	}

	c.writeCookies()
	c.w.Header().Set("ETag", tag)
	c.w.WriteHeader(http.StatusNotModified)
	return true
}

// byVersion returns refused commands by version, the oldest first. Those that were refused one after the other for the
// same reason are one.
func byVersion(latestFirst []attempt) map[int64][]attempt {
	out := map[int64][]attempt{}
	for _, a := range slices.Backward(latestFirst) {
		all := out[a.Version]
		if n := len(all); n > 0 && all[n-1].Command == a.Command && all[n-1].Code == a.Code {
			a.Times, all = all[n-1].Times, all[:n-1]
		}

		a.Times++
		out[a.Version] = append(all, a)
	}

	return out
}

// previews returns what the commands would do now. Without an answer, the page offers all of them.
func (c *call) previews(path string) (previews, error) {
	var list struct{ Items previews }
	err := optional(c.get(path+"/preview", &list))
	return list.Items, err
}

// lookedBack is how many versions are searched for the beginning of a status.
const lookedBack = 10

// summarize finds out since when the stream has its status.
func (c *call) summarize(d *streamData, path string, latest stateAt) error {
	d.Now.Status = latest.Status()
	from := latest.Version
	for ; d.Now.Status != "" && from > 1; from-- {
		d.Now.Longer = latest.Version-from == lookedBack
		if d.Now.Longer {
			break
		}

		var s stateAt
		if err := c.get(fmt.Sprintf("%s/state?version=%d", path, from-1), &s); err != nil {
			return err
		}
		if s.Status() != d.Now.Status {
			break
		}
	}

	var events struct{ Items []streamEvent }
	err := c.get(fmt.Sprintf("%s/events?after=%d&limit=1", path, from-1), &events)
	if len(events.Items) > 0 {
		d.Now.Since = &events.Items[0]
	}

	return err
}

// current shows the current state of a stream to users who may not see its history.
func (c *call) current(a *aggregate, id, path string) error {
	d := &streamData{Aggregate: a, ID: id}
	var state json.RawMessage
	err := c.together(func(c *call) error { return c.get(path, &state) }, func(c *call) (err error) {
		d.Previews, err = c.previews(path)
		return err
	})
	if err != nil {
		return err
	}

	d.State = plainLines(parseTree(state))
	d.Now.Status = (&stateAt{State: state}).Status()
	return c.render("stream", page{Title: a.Name + "/" + id, Active: a.Plural, Live: 5, Data: d})
}

// chosen returns the state that the page's parameters select. Without any, or if they cannot be read, it is the latest.
func (c *call) chosen(d *streamData, path string, latest stateAt) (stateAt, error) {
	q := c.r.URL.Query()
	if text := q.Get("at"); text != "" {
		at, err := moment(text)
		if err != nil {
			d.Note = "“" + text + "” is not a time such as 2026-01-31 or 2026-01-31 12:00. This is the latest version."
			return latest, nil
		}

		d.At, d.Effective = at, q.Get("as") == "effective"
		as := "recordedAt"
		if d.Effective {
			as = "effectiveAt"
		}

		var s stateAt
		err = c.get(path+"/state?"+url.Values{as: {at.Format(time.RFC3339Nano)}}.Encode(), &s)
		if p, ok := errors.AsType[*problem](err); ok && p.Code == "not_yet" {
			d.Note = "There were no events yet at this time."
			return stateAt{}, nil
		}

		return s, err
	}

	version := func(name string) int64 {
		text := strings.TrimSpace(q.Get(name))
		if text == "" {
			return 0
		}

		v, err := strconv.ParseInt(text, 10, 64)
		if err == nil && v >= 1 && v <= latest.Version {
			return v
		}

		d.Note = fmt.Sprintf("There is no version “%s”. The versions are 1 to %d.", text, latest.Version)
		return 0
	}
	d.With = version("with")
	v := version("version")
	if v == 0 || v == latest.Version {
		return latest, nil
	}

	var s stateAt
	return s, c.get(fmt.Sprintf("%s/state?version=%d", path, v), &s)
}

// together runs several requests concurrently, with tokens that are still valid. If one of them is refused
// nevertheless, it gets new tokens for itself, and the last ones are kept.
func (c *call) together(parts ...func(*call) error) error {
	if err := c.fresh(); err != nil {
		return err
	}

	errs := make([]error, len(parts))
	calls := make([]call, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		calls[i] = *c
		wg.Go(func() { errs[i] = part(&calls[i]) })
	}

	wg.Wait()
	for i := range calls {
		if calls[i].changed {
			c.session = calls[i].session
			c.changed = true
			c.refreshed = true
		}

		if calls[i].device != nil {
			c.device = calls[i].device
		}
	}

	return errors.Join(errs...)
}
