package cdnow_test

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/cdnow"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// The totals are those in the data set's description.
func TestTheRealData(t *testing.T) {
	file, err := os.Open("../../../integration/testdata/cdnow.txt.gz")
	require.NoError(t, err)
	defer file.Close()

	commands, err := cdnow.Import.Read(file)
	require.NoError(t, err)
	require.Len(t, commands, 2*69_659)

	var units, cents int
	purchases := map[string]int{}
	for i := 0; i < len(commands); i += 2 {
		place := commands[i].Body.(*orderv1.PlaceOrder)
		amount, err := strconv.Atoi(strings.Replace(place.GetLines()[0].GetTotal().GetAmount(), ".", "", 1))
		require.NoError(t, err)

		purchases[place.GetCustomer()]++
		units += int(place.GetLines()[0].GetQuantity())
		cents += amount
	}

	assert.Len(t, purchases, 23_570)
	assert.Equal(t, 217, purchases["cdnow-14048"])
	assert.Equal(t, 167_881, units)
	assert.Equal(t, 2_500_315_63, cents)

	last := commands[len(commands)-1]
	assert.IsType(t, &orderv1.PayOrder{}, last.Body)
	assert.Equal(t, event.StreamID("cdnow-69659"), last.Stream)
	assert.Equal(t, time.Date(1997, 3, 26, 0, 0, 0, 0, time.UTC), last.Time)
}

func TestWrongValues(t *testing.T) {
	for row, want := range map[string]string{
		"0000x 19970101 1 11.77": "line 2, column customer_id",
		"1 19970230 1 11.77":     "line 2, column date",
		"1 19970101 one 11.77":   "line 2, column number_of_cds",
		"1 19970101 1 -1.00":     "line 2, column dollar_value: a price cannot be negative",
		"1 19970101 1 1.0055":    "line 2, column dollar_value",
		"1 19970101 1":           "line 2",
		"1 19970101 1 1 1":       "line 2",
	} {
		_, err := cdnow.Import.Read(strings.NewReader("customer_id date number_of_cds dollar_value\n" + row))
		assert.ErrorIs(t, err, event.ErrMalformed, row)
		assert.ErrorContains(t, err, want, row)
	}
}
