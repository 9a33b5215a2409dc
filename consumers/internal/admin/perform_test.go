package admin

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestActionsAreLogged(t *testing.T) {
	kafka := logtest.New(t, 1, "order")
	_, err := kadm.NewClient(kafka.Admin).CreateTopic(t.Context(), 1, 1, nil, topology.OperationsTopic("shop"))
	require.NoError(t, err)

	var log bytes.Buffer
	admin := &Admin{
		Operations: operations.New(kafka.Admin, kafka.Client(), "shop"),
		Log:        slog.New(slog.NewTextHandler(&log, nil)),
	}
	ctx := jobs.WithAuthor(t.Context(), jobs.Author{Principal: "user:u-1"})
	require.NoError(t, admin.Record(ctx, jobs.Action{Verb: jobs.Retry, Consumer: "mails"}))
	assert.Contains(t, log.String(), "level=WARN")
	assert.Contains(t, log.String(), `verb="jobs retry" consumer=mails by=user:u-1`)
}
