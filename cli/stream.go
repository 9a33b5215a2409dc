package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

type streamCmd struct {
	Show  streamShowCmd  `cmd:"" help:"Print the events of a stream, oldest first."`
	State streamStateCmd `cmd:"" help:"Print the current state, or the state at a version or a time."`
	Diff  streamDiffCmd  `cmd:"" help:"Print the differences between the states at two versions."`
}

func newStreamCmd() streamCmd {
	newFlags := func() streamFlags { return streamFlags{Settings: cmdline.NewSettings("General", "Client")} }
	return streamCmd{
		Show:  streamShowCmd{streamFlags: newFlags()},
		State: streamStateCmd{streamFlags: newFlags()},
		Diff:  streamDiffCmd{streamFlags: newFlags()},
	}
}

type streamFlags struct {
	cmdline.OutputFlags
	Stream   string           `arg:"" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
	Settings cmdline.Settings `embed:""`
}

// open returns a client for the HTTP API, and the URL path of the stream. subcommandName is used in error messages.
func (f *streamFlags) open(
	env *cmdline.Env,
	subcommandName string,
) (client cmdline.Client, path string, err error) {
	aggregate, id, err := env.Target(f.Stream)
	if err != nil {
		return client, "", err
	}

	settings, err := f.Settings.Find(env, subcommandName, "server")
	if err != nil {
		return client, "", err
	}

	return cmdline.API(settings), streamPath(aggregate, id.Stream), nil
}

func streamPath(aggregate *aggregates.Type, id event.StreamID) string {
	return "/v1/" + aggregate.Plural + "/" + url.PathEscape(string(id))
}

type streamShowCmd struct {
	streamFlags
	After int64 `help:"Print only events after this version."`
	Limit int   `help:"Maximum number of events; 0 for all."`
}

// pageSize is the number of events per request.
const pageSize = 200

func (c *streamShowCmd) Run(env *cmdline.Env) error {
	client, path, err := c.open(env, "stream show")
	if err != nil {
		return err
	}

	var items []json.RawMessage
	query := url.Values{}
	if c.After > 0 {
		query.Set("after", strconv.FormatInt(c.After, 10))
	}

	for {
		size := pageSize
		if c.Limit > 0 {
			size = min(size, c.Limit-len(items))
		}

		query.Set("limit", strconv.Itoa(size))
		var page struct {
			Items  []json.RawMessage `json:"items"`
			Cursor string            `json:"cursor"`
		}
		if err := client.Call(env.Ctx, "GET", path+"/events", query, nil, &page); err != nil {
			return c.explainMissing(env, err)
		}

		items = append(items, page.Items...)
		limitReached := c.Limit > 0 && len(items) >= c.Limit
		if page.Cursor == "" || limitReached {
			break
		}

		query = url.Values{"cursor": {page.Cursor}}
	}

	if items == nil {
		items = []json.RawMessage{}
	}

	var decodeErr error
	err = c.PrintData(env, items, func(w io.Writer) {
		events := make([]api.Event, len(items))
		for i, raw := range items {
			decodeErr = errors.Join(decodeErr, json.Unmarshal(raw, &events[i]))
		}

		showEvents(w, events)
	})
	return errors.Join(err, decodeErr)
}

// showEvents prints events. It prints the VARIANT column only if an event has a variant.
func showEvents(w io.Writer, events []api.Event) {
	hasVariants := slices.ContainsFunc(events, func(shown api.Event) bool { return shown.Assignment != nil })
	variantColumn := func(text string) string {
		if !hasVariants {
			return ""
		}

		return text + "\t"
	}
	fmt.Fprintln(w, "VERSION\tTYPE\tTIME\tRECORDED\t"+variantColumn("VARIANT")+"DATA")
	for _, shown := range events {
		// The API returns a retired or unreadable event without data, under a substitute type. Show both types.
		if shown.Recorded != "" && string(shown.Data) == "null" {
			shown.Type = shown.Recorded + " (" + shown.Type + ")"
		}

		assignment := "-"
		if shown.Assignment != nil {
			assignment = shown.Assignment.Experiment + "=" + shown.Assignment.Variant
		}

		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s%s\n",
			shown.Sequence, shown.Type, shown.Time, shown.RecordedTime, variantColumn(assignment), shown.Data)
	}
}

type streamStateCmd struct {
	streamFlags
	Version     *int64    `xor:"at" help:"Print the state at this version."`
	RecordedAt  time.Time `xor:"at" name:"recorded-at" type:"until" help:"Print the state as it was recorded at this time (RFC 3339), or at the end of this day."`
	EffectiveAt time.Time `xor:"at" name:"effective-at" type:"until" help:"Print the state that was effective at this time (RFC 3339), or at the end of this day, including events that were recorded later. The output names earlier versions that this leaves out."`
}

func (c *streamStateCmd) Run(env *cmdline.Env) error {
	client, path, err := c.open(env, "stream state")
	if err != nil {
		return err
	}

	query := url.Values{}
	switch {
	case c.Version != nil:
		query.Set("version", strconv.FormatInt(*c.Version, 10))
	case !c.RecordedAt.IsZero():
		query.Set("recordedAt", c.RecordedAt.Format(time.RFC3339Nano))
	case !c.EffectiveAt.IsZero():
		query.Set("effectiveAt", c.EffectiveAt.Format(time.RFC3339Nano))
	}

	var response api.StateAt
	if err := client.Call(env.Ctx, "GET", path+"/state", query, nil, &response); err != nil {
		return c.explainMissing(env, err)
	}

	return c.PrintData(env, response, func(w io.Writer) {
		fmt.Fprintf(w, "version %d, recorded %s\n", response.Version, response.RecordedAt)
		if response.Omitted != nil {
			fmt.Fprintf(w, "leaves out %s, which happened after that time; the stream has never had this state\n",
				response.Omitted)
		}

		var state any
		if json.Unmarshal(response.State, &state) != nil {
			fmt.Fprintf(w, "%s\n", response.State)
			return
		}

		pretty, _ := json.MarshalIndent(state, "", "  ") // Encoding cannot fail for a value that was just decoded.
		fmt.Fprintf(w, "%s\n", pretty)
	})
}

type streamDiffCmd struct {
	streamFlags
	From int64 `arg:"" help:"The version to compare from, or 0 for the state before the first event."`
	To   int64 `arg:"" help:"The version to compare to."`
}

func (c *streamDiffCmd) Run(env *cmdline.Env) error {
	api, path, err := c.open(env, "stream diff")
	if err != nil {
		return err
	}
	if c.From < 0 || c.To < 0 {
		return cmdline.UsageErrorf("versions must be at least 0")
	}

	before, err := fetchState(env, api, path, c.From)
	if err != nil {
		return err
	}

	after, err := fetchState(env, api, path, c.To)
	if err != nil {
		return err
	}

	changes := diffJSON(before, after)
	return c.PrintData(env, changes, func(w io.Writer) {
		for _, change := range changes {
			fmt.Fprintf(w, "%s\t%s\t→ %s\n", change.Path, jsonText(change.Before), jsonText(change.After))
		}

		if len(changes) == 0 {
			fmt.Fprintln(w, "nothing changed")
		}
	})
}

// fetchState returns the decoded JSON of a stream's state at a version, or nil for version 0.
func fetchState(env *cmdline.Env, client cmdline.Client, path string, version int64) (any, error) {
	if version == 0 {
		return nil, nil
	}

	var response api.StateAt
	query := url.Values{"version": {strconv.FormatInt(version, 10)}}
	if err := client.Call(env.Ctx, "GET", path+"/state", query, nil, &response); err != nil {
		return nil, fmt.Errorf("version %d: %w", version, err)
	}

	var state any
	err := json.Unmarshal(response.State, &state)
	return state, err
}
