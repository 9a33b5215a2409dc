package listing

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func orders(t *testing.T) *aggregates.Type {
	t.Helper()
	typ, ok := shoptest.Lookup("order")
	if !ok {
		t.Fatal("there are no orders")
	}

	return typ
}

func TestFields(t *testing.T) {
	c, err := New(orders(t), Options{
		List:   []string{"customer", "status", "placed_at", "paidAt", "total", "total.currency"},
		Search: []string{"lines.name", "notes.text"},
	})
	if err != nil {
		t.Fatal(err)
	}

	var params, columns []string
	for _, f := range c.Fields {
		columns = append(columns, f.Column)
		for _, p := range f.Params() {
			params = append(params, p.Name+p.Compare)
		}
	}

	want := []string{
		"customer=", "status=", "placedFrom>=", "placedTo<=", "paidFrom>=", "paidTo<=", "total=",
		"minTotal>=", "maxTotal<=", "total.currency=",
	}
	if diff := cmp.Diff(want, params); diff != "" || c.Name() != "orders" || !c.HasField("placedAt") ||
		c.HasField("createdAt") {
		t.Errorf("%s: %s", c.Name(), diff)
	}

	if diff := cmp.Diff([]string{"customer", "status", "placed_at", "paid_at", "total", "total_currency"},
		columns); diff != "" {
		t.Error(diff)
	}
}

// The error for a field that a list cannot have gives the reason and names the available fields.
func TestMistakes(t *testing.T) {
	for want, o := range map[string]Options{
		`has no field "colour"; it has cancelReason, cancelledAt, customer,`: {List: []string{"colour"}},
		`by the field "lines": the field must be a string, number`:           {List: []string{"lines"}},
		`"lines.total": the values of a repeated field must be strings`:      {List: []string{"lines.total"}},
		`has no field "nam"; it has name, quantity, sku, total`:              {Search: []string{"lines.nam"}},
		`customer in "customer.name" has no fields`:                          {Search: []string{"customer.name"}},
		`"lines" cannot be searched: it is not a text; name its parts`:       {Search: []string{"lines"}},
		`would add a parameter "customer", which the field customer already has`: {List: []string{
			"customer",
			"customer",
		}},
	} {
		if _, err := New(orders(t), o); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), "the list of orders") {
			t.Errorf("%+v: %v\nlacks %s", o, err, want)
		}
	}
}

func TestTheOrderOfFieldsRenamesNoColumn(t *testing.T) {
	columns := func(fields ...string) []string {
		list, err := New(orders(t), Options{List: fields})
		require.NoError(t, err)
		return list.Columns()
	}
	assert.ElementsMatch(t, columns("total"), columns("total.currency", "total"))
	assert.ElementsMatch(t, columns("total"), columns("total", "total.currency"))
}

// Otherwise a new field of a list would need a rebuild.
func TestStoredColumnsDoNotDependOnTheListedFields(t *testing.T) {
	stored := func(fields ...string) (columns []string) {
		list, err := New(orders(t), Options{List: fields})
		require.NoError(t, err)
		for _, field := range list.Stored {
			columns = append(columns, field.Column)
		}

		return columns
	}
	assert.Subset(t, stored(), []string{"total", "placed_at", "paid_at"})
	assert.NotContains(t, stored(), "lines_total", "a repeated field")
	assert.Equal(t, stored(), stored("paid_at", "total", "customer"))
}

func TestRecursiveMessagesAreEnteredOnce(t *testing.T) {
	value := (&structpb.Value{}).ProtoReflect().Descriptor()
	inner := childrenOf(nil, value)
	require.NotEmpty(t, inner)
	assert.Empty(t, childrenOf(inner[0], value))
}
