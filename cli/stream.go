package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/cli/jsondiff"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/streamcheck"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

type streamCmd struct {
	Show   streamShowCmd   `cmd:"" help:"Print the events of a stream, oldest first."`
	State  streamStateCmd  `cmd:"" help:"Print the current state, or the state at a version or a time."`
	Diff   streamDiffCmd   `cmd:"" help:"Print what changed in the state between two versions."`
	Verify streamVerifyCmd `cmd:"" help:"Compare the history of a stream with the log, event by event, and the states of both; exit code 1 on drift."`
}

func newStreamCmd() streamCmd {
	s := func() streamFlags { return streamFlags{Settings: subcommand.NewSettings("General", "Client")} }
	return streamCmd{
		Show:   streamShowCmd{streamFlags: s()},
		State:  streamStateCmd{streamFlags: s()},
		Diff:   streamDiffCmd{streamFlags: s()},
		Verify: streamVerifyCmd{streamFlags{Settings: subcommand.NewSettings("General", "Kafka", "Postgres")}},
	}
}

type streamFlags struct {
	subcommand.OutputFlags
	Stream   string              `arg:"" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
	Settings subcommand.Settings `embed:""`
}

// open returns a client for the HTTP API and the stream's path there.
func (f *streamFlags) open(e *subcommand.Env, what string) (c subcommand.Client, path string, err error) {
	t, id, err := e.Target(f.Stream)
	if err != nil {
		return c, "", err
	}

	s, err := f.Settings.Find(e, what, "server")
	if err != nil {
		return c, "", err
	}

	return subcommand.API(s), streamPath(t, id.Stream), nil
}

func streamPath(t *aggregates.Type, id event.StreamID) string {
	return "/v1/" + t.Plural + "/" + url.PathEscape(string(id))
}

type streamShowCmd struct {
	streamFlags
	After int64 `help:"Only events after this version."`
	Limit int   `help:"Maximum number of events; 0 for all."`
}

// pageSize is the number of events per request.
const pageSize = 200

func (c *streamShowCmd) Run(e *subcommand.Env) error {
	api, path, err := c.open(e, "stream show")
	if err != nil {
		return err
	}

	var items []json.RawMessage
	q := url.Values{}
	if c.After > 0 {
		q.Set("after", strconv.FormatInt(c.After, 10))
	}

	for {
		size := pageSize
		if c.Limit > 0 {
			size = min(size, c.Limit-len(items))
		}

		q.Set("limit", strconv.Itoa(size))
		var page struct {
			Items  []json.RawMessage `json:"items"`
			Cursor string            `json:"cursor"`
		}
		if err := api.Call(e.Ctx, "GET", path+"/events", q, nil, &page); err != nil {
			return err
		}

		items = append(items, page.Items...)
		if page.Cursor == "" || c.Limit > 0 && len(items) >= c.Limit {
			break
		}

		q = url.Values{"cursor": {page.Cursor}}
	}

	if items == nil {
		items = []json.RawMessage{}
	}

	var bad error
	err = c.Print(e, items, func(w io.Writer) {
		events := make([]shownEvent, len(items))
		for i, raw := range items {
			bad = errors.Join(bad, json.Unmarshal(raw, &events[i]))
		}

		showEvents(w, events)
	})
	return errors.Join(err, bad)
}

// shownEvent has the fields of an event that are printed.
type shownEvent struct {
	Type         string          `json:"type"`
	RecordedType string          `json:"recordedType"`
	Sequence     int64           `json:"sequence"`
	Time         string          `json:"time"`
	RecordedTime string          `json:"recordedTime"`
	Data         json.RawMessage `json:"data"`
	Assignment   *struct {
		Experiment string `json:"experiment"`
		Variant    string `json:"variant"`
	} `json:"assignment"`
}

// showEvents prints events. It has a column for variants only if there are any.
func showEvents(w io.Writer, events []shownEvent) {
	tried := slices.ContainsFunc(events, func(e shownEvent) bool { return e.Assignment != nil })
	variant := func(text string) string {
		if !tried {
			return ""
		}

		return text + "\t"
	}
	fmt.Fprintln(w, "VERSION\tTYPE\tTIME\tRECORDED\t"+variant("VARIANT")+"DATA")
	for _, e := range events {
		if e.RecordedType != "" && string(e.Data) == "null" { // retired or unreadable
			e.Type = e.RecordedType + " (" + e.Type + ")"
		}

		decided := "-"
		if e.Assignment != nil {
			decided = e.Assignment.Experiment + "=" + e.Assignment.Variant
		}

		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s%s\n", e.Sequence, e.Type, e.Time, e.RecordedTime, variant(decided), e.Data)
	}
}

type streamStateCmd struct {
	streamFlags
	Version     *int64    `xor:"at" help:"The state at this version."`
	RecordedAt  time.Time `xor:"at" name:"recorded-at" help:"The state as it was recorded at this time (RFC 3339)."`
	EffectiveAt time.Time `xor:"at" name:"effective-at" help:"The state that was effective at this time, as known now."`
}

// stateAt is the API's answer with a state.
type stateAt struct {
	Version    int64           `json:"version"`
	RecordedAt string          `json:"recordedAt"`
	State      json.RawMessage `json:"state"`
}

func (c *streamStateCmd) Run(e *subcommand.Env) error {
	api, path, err := c.open(e, "stream state")
	if err != nil {
		return err
	}

	q := url.Values{}
	switch {
	case c.Version != nil:
		q.Set("version", strconv.FormatInt(*c.Version, 10))
	case !c.RecordedAt.IsZero():
		q.Set("recordedAt", c.RecordedAt.Format(time.RFC3339Nano))
	case !c.EffectiveAt.IsZero():
		q.Set("effectiveAt", c.EffectiveAt.Format(time.RFC3339Nano))
	}

	var at stateAt
	if err := api.Call(e.Ctx, "GET", path+"/state", q, nil, &at); err != nil {
		return err
	}

	return c.Print(e, at, func(w io.Writer) {
		fmt.Fprintf(w, "version %d, recorded %s\n", at.Version, at.RecordedAt)
		var state any
		if json.Unmarshal(at.State, &state) != nil {
			fmt.Fprintf(w, "%s\n", at.State)
			return
		}

		pretty, _ := json.MarshalIndent(state, "", "  ") // it was just decoded
		fmt.Fprintf(w, "%s\n", pretty)
	})
}

type streamDiffCmd struct {
	streamFlags
	From int64 `arg:"" help:"A version; 0 for the state before the first event."`
	To   int64 `arg:"" help:"Another version."`
}

func (c *streamDiffCmd) Run(e *subcommand.Env) error {
	api, path, err := c.open(e, "stream diff")
	if err != nil {
		return err
	}
	if c.From < 0 || c.To < 0 {
		return subcommand.UsageError{Err: errors.New("versions must be at least 0")}
	}

	state := func(version int64) (v any, err error) {
		if version == 0 {
			return nil, nil
		}

		var at stateAt
		if err := api.Call(e.Ctx, "GET", path+"/state", url.Values{
			"version": {strconv.FormatInt(version, 10)},
		}, nil, &at); err != nil {
			return nil, fmt.Errorf("version %d: %w", version, err)
		}

		return v, json.Unmarshal(at.State, &v)
	}
	before, err := state(c.From)
	if err != nil {
		return err
	}

	after, err := state(c.To)
	if err != nil {
		return err
	}

	changes := jsondiff.Diff(before, after)
	return c.Print(e, changes, func(w io.Writer) {
		for _, ch := range changes {
			fmt.Fprintf(w, "%s\t%s\t→ %s\n", ch.Path, jsondiff.Text(ch.Before), jsondiff.Text(ch.After))
		}

		if len(changes) == 0 {
			fmt.Fprintln(w, "nothing changed")
		}
	})
}

type streamVerifyCmd struct{ streamFlags }

func (c *streamVerifyCmd) Run(e *subcommand.Env) error {
	t, id, err := e.Target(c.Stream)
	if err != nil {
		return err
	}

	s, err := c.Settings.Find(e, "stream verify", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	store, err := pgstore.Open(e.Ctx, deployment.StoreConfig(s, slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	defer store.Close()
	kafka, err := s.Kafka.Options()
	if err != nil {
		return err
	}

	bar := progress.New(e.Stderr).Bar("reading the log", 0)
	defer bar.Abandon()
	r, err := streamcheck.Stream(e.Ctx, streamcheck.Log{
		Kafka:    kafka,
		Prefix:   s.General.Prefix,
		Progress: bar.Set,
	}, store.Pool(), t, id)
	if err != nil {
		return err
	}

	bar.Done()
	err = c.Print(e, r, func(w io.Writer) {
		fmt.Fprintf(w, "%d events\t%d newer\t%d differences\n", r.Events, r.Newer, len(r.Differences))
	})
	if !c.JSON {
		for _, d := range r.Differences {
			fmt.Fprintln(e.Stdout, d)
		}
	}

	if err == nil && len(r.Differences) > 0 {
		return subcommand.Failed{}
	}

	return err
}
