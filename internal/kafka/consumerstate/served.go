package consumerstate

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// servedPrefix begins the key of the record which says that an executable has served. A name of the executable follows.
const servedPrefix = "served/"

// HasServed reports whether MarkServed has been called with one of the names.
func (t *Topic) HasServed(ctx context.Context, names ...string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, t.name)
	if err != nil {
		return false, err
	}

	isMark := func(record *kgo.Record) bool {
		name, isServed := strings.CutPrefix(string(record.Key), servedPrefix)
		return isServed && slices.Contains(names, name)
	}
	return partitionlog.Find(ctx, t.client, partitionlog.Span{Topic: t.name, To: ends[t.name]}, isMark)
}

// MarkServed records that an executable has been allowed to serve.
func (t *Topic) MarkServed(ctx context.Context, executable string) error {
	value, _ := json.Marshal(time.Now().UTC()) // cannot fail for the current time
	return t.write(ctx, servedPrefix+executable, value)
}
