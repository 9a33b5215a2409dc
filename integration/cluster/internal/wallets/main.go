// Command wallets is the program of the test of upgrades and rollbacks. It has a list, an index of that list and a
// subscriber, in four releases:
//
//  1. The first release.
//  2. Adds the field padding to the event and to the state, and raises decider.Version.
//  3. Adds the field version to the event, and raises only Index.Version.
//  4. Raises ListVersion, and has a bug in the subscriber.
//
// The test removes the fields from the schemas of earlier releases, so the code can reach them only by their names.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// linkedRelease is set by the linker.
var linkedRelease string

var release, _ = strconv.Atoi(linkedRelease)

// raisedIn returns a version number that is 2 from a release on, and 1 before it.
func raisedIn(first int) int {
	if release >= first {
		return 2
	}

	return 1
}

// slowAmount marks the deposit, and the wallet, that stand for a long history. The first release records that deposit,
// so later releases handle it only in a rebuild.
const slowAmount = 1_000_000

// replayHistory takes REBUILD_TIME, once in each process. Concurrent calls wait for the first one.
var replayHistory = sync.OnceFunc(func() {
	if duration, err := time.ParseDuration(os.Getenv("REBUILD_TIME")); err == nil && release > 1 {
		time.Sleep(duration)
	}
})

func deposit(c decider.CommandInfo, _ *benchv1.AccountState, cmd *benchv1.Deposit) (decider.Events, error) {
	e := &benchv1.Deposited{Amount: cmd.Amount}
	if release >= 2 {
		e.ProtoReflect().Set(field(e, "padding"), protoreflect.ValueOfBytes([]byte("new")))
	}
	if release >= 3 {
		e.ProtoReflect().Set(field(e, "version"), protoreflect.ValueOfInt64(int64(c.Version)+1))
	}

	return decider.Events{e}, nil
}

func deposited(state *benchv1.AccountState, e *benchv1.Deposited) {
	if e.Amount == slowAmount {
		replayHistory()
	}

	state.Balance += e.Amount
	if release >= 2 {
		state.ProtoReflect().Set(field(state, "padding"), e.ProtoReflect().Get(field(e, "padding")))
	}
}

func field(message proto.Message, name protoreflect.Name) protoreflect.FieldDescriptor {
	return message.ProtoReflect().Descriptor().Fields().ByName(name)
}

// balance is a document of the index. It has the same JSON as a row of the list.
type balance struct {
	ID      string `json:"id"`
	Balance string `json:"balance"`
}

func balanceOf(source *elasticsearch.Source, state *benchv1.AccountState) any {
	if state.Balance == slowAmount {
		replayHistory()
	}

	return balance{ID: string(source.ID), Balance: strconv.FormatInt(state.Balance, 10)}
}

type balances struct {
	Items []balance `json:"items"`
}

func searchBalances(ctx context.Context, _ *query.Request) (balances, error) {
	result, err := elasticsearch.Search[balance](ctx, elasticsearch.Object{"size": 100})
	var found balances
	for _, hit := range result.Hits {
		found.Items = append(found.Items, hit.Document)
	}

	return found, err
}

// notify reports a deposit to the other system, at BANK_URL.
func notify(ctx context.Context, e *event.Recorded, body *benchv1.Deposited) error {
	amount := body.Amount
	if release == 4 {
		amount = -amount
	}

	url := fmt.Sprintf("%s?deposit=%s-%d&amount=%d", os.Getenv("BANK_URL"), e.Stream, e.Version, amount)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return err
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}

	return response.Body.Close()
}

func main() {
	wallets := decider.New[*benchv1.AccountState]("wallet",
		decider.Version(uint32(raisedIn(2))), decider.Handle(deposit), decider.Apply(deposited))
	index := elasticsearch.Index{
		Name:       "balances",
		Version:    raisedIn(3),
		Definition: `{"mappings": {"properties": {"id": {"type": "keyword"}, "balance": {"type": "long"}}}}`,
		Documents:  elasticsearch.From(wallets, balanceOf),
	}
	cli.Main(
		cqrsflow.Aggregate(wallets, cqrsflow.List("balance"), cqrsflow.ListVersion(raisedIn(4))),
		elasticsearch.Part(index),
		cqrsflow.Query(query.Spec[balances]{Path: "/v1/balances", Model: index.Name, Handle: searchBalances}),
		subscriber.Part(subscriber.Spec{
			Name:    "bank",
			BeginAt: consumers.Start,
			On:      []subscriber.Handler{subscriber.On(notify)},
		}),
		gateway.Part(),
	)
}
