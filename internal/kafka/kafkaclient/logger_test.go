package kafkaclient

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Errors of the client are logged once, except those that poll returns.
func TestLogger(t *testing.T) {
	var out bytes.Buffer
	l := &logger{log: slog.New(slog.NewTextHandler(&out, nil))}
	l.Log(kgo.LogLevelWarn, "unable to open connection")
	l.Log(kgo.LogLevelError, "group manage loop errored", "err", "UNKNOWN_MEMBER_ID")
	if out.Len() > 0 {
		t.Error(out.String())
	}

	l.Log(kgo.LogLevelError, "fetch offsets failed")
	if !strings.Contains(out.String(), "level=WARN") {
		t.Error("an error of the client is not logged")
	}

	for range 3 {
		l.Log(kgo.LogLevelError, "fetch offsets failed")
	}

	if n := strings.Count(out.String(), "fetch offsets failed"); n != 1 {
		t.Errorf("the error is logged %d times, want once", n)
	}
}
