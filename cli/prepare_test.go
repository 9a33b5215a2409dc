//go:build integration || full

package cli

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/testkit/freight"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/compare"
)

// quoteByQuery prepares a booking with a query: the price is 100 for each parcel in the list, and 100 more.
func quoteByQuery(ctx context.Context, _ event.StreamID, book *freightv1.Book) error {
	book.PriceCents = 100
	for _, err := range cqrsflow.Read(cqrsflow.FromContext(ctx), freight.Aggregate).List(ctx) {
		if err != nil {
			return err
		}

		book.PriceCents += 100
	}

	return nil
}

// booking is an import whose rows book the parcel "imported".
var booking = imports.Spec{
	Name:    "booking",
	Columns: []string{"zone"},
	Key:     func(*imports.Row) string { return "i-1" },
	Commands: func(rows []*imports.Row) ([]imports.Command, error) {
		book := &freightv1.Book{Zone: rows[0].Text("zone")}
		if rows[0].Has("priceCents") {
			book.PriceCents = rows[0].Int32("priceCents")
		}

		return []imports.Command{{Stream: "imported", Body: book, Metadata: event.Metadata{"file": "old.csv"}}}, nil
	},
}

func TestSubcommandsPrepareCommandsAndSetMetadata(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	const freePort = "127.0.0.1:0"
	parts := append(freight.Parts(quoteByQuery), imports.Part(booking),
		compare.Part(), embedded.Config{Kafka: freePort}.Part())
	cfg := cqrsflow.Config{
		DataDir: t.TempDir(), OpsAddr: freePort, Partitions: 1, Logger: slog.New(slog.DiscardHandler),
	}
	server, err := cqrsflow.New(cfg, parts...)
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- server.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	require.NoError(t, server.Ready(t.Context()))

	prog, err := program.New(parts...)
	require.NoError(t, err)

	// The steps depend on each other. An import waits until the read models are up to date.
	for _, step := range []struct {
		args, stdin string
		code        int
		want        string
	}{
		{`publish parcel/p book -`, `{"zone": "a", "priceCents": 1}`, 1, "is set by the server"},
		{`publish parcel/p book - --wait 0`, `{"zone": "a", "priceCents": 1}`, 1, "is set by the server"},
		{`import booking - --deadlines hold`, `{"zone": "a", "priceCents": 1}`, 1, "priceCents is set by the server"},
		{`import booking - --deadlines hold`, `{"zone": "a"}`, 0, "1 accepted"},
		{`import booking - --deadlines hold`, `{"zone": "a"}`, 0, "everything had been imported before"},
		{`publish parcel/p book - --metadata reason`, `{"zone": "a"}`, 2, "is not KEY=VALUE"},
		{`publish parcel/p book - --metadata a=1 --metadata b=2`, `{"zone": "a"}`, 0, `"priceCents":200`},
		{`import booking - --deadlines hold`, `{"zone": "a"}`, 0, "everything had been imported before"},
		{`verify parcel/p`, "", 0, ""},
		{`compare parcel --max-diff 0 --json`, "", 0, `"agree":2`},
	} {
		var out bytes.Buffer
		code := commandLine.Run(t.Context(), &cmdline.Env{
			Program: prog,
			Args:    strings.Fields(step.args),
			Environ: []string{"CQRSFLOW_DATA=" + cfg.DataDir},
			Stdin:   strings.NewReader(step.stdin),
			Stdout:  &out,
			Stderr:  &out,
		})

		withoutSpaces := func(s string) string { return strings.Join(strings.Fields(s), "") }
		if code != step.code || !strings.Contains(withoutSpaces(out.String()), withoutSpaces(step.want)) {
			t.Errorf("%s: got %d %s, want %d with %s", step.args, code, &out, step.code, step.want)
		}
	}

	for stream, want := range map[event.StreamID]string{"imported": "file=old.csv", "p": "a=1,b=2"} {
		var got []string
		for recorded, err := range cqrsflow.Read(server.Privileged(), freight.Aggregate).Events(t.Context(), stream) {
			require.NoError(t, err)
			got = append(got, recorded.Metadata.String())
		}

		require.Equal(t, []string{want}, got, "the metadata of the events of %s", stream)
	}
}
