package consumerstate

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// servedPrefix begins the key of the record which says that an executable has served. A name of the executable follows.
const servedPrefix = "served/"

// Served returns the names with which MarkServed has been called, the latest last.
func (t *Topic) Served(ctx context.Context) (names []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, t.name)
	if err != nil {
		return nil, err
	}

	span := partitionlog.Span{Topic: t.name, To: ends[t.name]}
	err = partitionlog.Read(ctx, t.client, span, nil, func(record *kgo.Record) error {
		if name, isServed := strings.CutPrefix(string(record.Key), servedPrefix); isServed {
			names = append(names, name)
		}

		return nil
	})
	return names, err
}

// MarkServed records that an executable has been allowed to serve.
func (t *Topic) MarkServed(ctx context.Context, executable string) error {
	value, _ := json.Marshal(time.Now().UTC()) // cannot fail for the current time
	return t.write(ctx, servedPrefix+executable, value)
}
