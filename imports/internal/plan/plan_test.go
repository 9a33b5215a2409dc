package plan

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// If these IDs changed, every imported row would take effect again. They were computed from docs/format/records.md.
func TestIDsNeverChange(t *testing.T) {
	ids := IDsOf("invoices")
	row := ids.OfRow("536365")
	assert.Equal(t, "once:491dab.f5ecd2e5-22f5-5513-83be-f971bcdff777", row)

	command := ids.OfCommand(row, "order.v1.PlaceOrder", 99_999)
	assert.Equal(t, row+".39c75d.99999", command)
	require.NoError(t, wire.CheckCommandID(command))

	found, isOwn := ids.RowOf(command)
	assert.True(t, isOwn)
	assert.Equal(t, row, found)

	_, isOwn = IDsOf("products").RowOf(command)
	assert.False(t, isOwn)
}

func TestAKeyDependsNeitherOnSpellingsNorOnTheOrderOfFlags(t *testing.T) {
	keyOf := func(text string, key ...string) string {
		columns := Columns{Command: (&orderv1.AddLine{}).ProtoReflect().Type(), Stream: "id", Time: "day", Key: key}
		columns.IDs = IDsAreText
		file, err := table.Open(strings.NewReader(text), table.Options{Columns: columns.Required()})
		require.NoError(t, err)
		defer file.Close()

		var cfg Config
		require.NoError(t, columns.Configure(&cfg, file.Columns()))
		for row, err := range file.Rows() {
			require.NoError(t, err)
			found := cfg.Spec.Key((*imports.Row)(row))
			require.NoError(t, row.Err())
			return found
		}

		return ""
	}

	const want = "2010-12-01T00:00:00Z\x00007\x002.5\x001200\x001.0"
	assert.Equal(t, want, keyOf("id,day,price.amount,quantity,sku\n007,2010-12-01,2.50,1200,1.0",
		"id", "day", "price.amount", "quantity", "sku"))
	assert.Equal(t, want, keyOf("SKU;Day;Price.Amount;Quantity;ID\n1.0;1.12.2010;2,5;1 200; 007",
		"SKU", "Quantity", "price.amount", "day", "ID"))
	assert.Equal(t, "\x00a\x00", keyOf("id,day,quantity\na,,", "id", "day", "quantity"), "parts can be empty")
}

func TestAnIDInTheFormatOfANumberIsNotGuessed(t *testing.T) {
	read := func(format IDFormat, cell string) (string, error) {
		file, err := table.Open(strings.NewReader("id;n\n"+cell+";1"), table.Options{Columns: []string{"id"}})
		require.NoError(t, err)
		defer file.Close()

		for row, err := range file.Rows() {
			require.NoError(t, err)
			id := format.read(row, "id", row.Text("id"))
			return id, row.Err()
		}

		return "", nil
	}
	expect := func(want string, format IDFormat, cell string) {
		got, err := read(format, cell)
		require.NoError(t, err, cell)
		assert.Equal(t, want, got)
	}

	for _, cell := range []string{"10248.0", "10.248", "10,248", "10 248", "10.248,00"} {
		_, err := read("", cell)
		require.ErrorContains(t, err, "--ids=numbers", cell)
		expect("10248", IDsAreNumbers, cell)
		expect(cell, IDsAreText, cell)
	}

	for _, cell := range []string{"10248", "007", "1.2", "A.100", "BANK CHARGES", "10.0.0.1"} {
		expect(cell, "", cell)
		expect(cell, IDsAreNumbers, cell)
	}
}

func TestAStreamWhoseAccentsAreNotNormalizedIsRefused(t *testing.T) {
	require.NoError(t, checkStream(event.StreamIDOf("Ren\u00e9")))
	assert.ErrorContains(t, checkStream(event.StreamIDOf("Rene\u0301")), "Row.ID")
}
