package httpapi_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Cursors are not signed. One that is changed, and keeps the fingerprint of its query, must not reach PostgreSQL with a
// value that it rejects.
func TestForgedCursors(t *testing.T) {
	l := newLive(t)
	for i := range 2 {
		l.side.Command("order", fmt.Sprint("o", i), &orderv1.PlaceOrder{
			Customer: "c1",
			Lines: []*orderv1.Line{
				{Sku: "cd", Name: "CD", Quantity: 1, Total: &typev1.Money{Amount: "1", Currency: "USD"}},
			},
		}, time.Now())
	}

	for query, keys := range map[string][]string{
		"q=cd":           {"1e+39", "1e-60", "1e+999", "x", ""},
		"sort=total":     {"1e999999", "NaN", "1' OR '1", ""},
		"sort=status":    {"99999999999999999999", "1.5"},
		"sort=customer":  {"\x00"},
		"sort=createdAt": {"2026-01-01T00:00:00+23:59", "2026-01-01T00:00:00,5Z", "0000-01-01T00:00:00Z", "now"},
	} {
		path := "/v1/orders?limit=1&" + query
		real, _ := base64.RawURLEncoding.DecodeString(apitest.Decode[orderList](t, l.get(path).Want(200).Body).Cursor)
		l.get(path + "&cursor=" + base64.RawURLEncoding.EncodeToString(real)).Want(200)
		for _, key := range keys {
			text, _ := json.Marshal(key)
			forged := regexp.MustCompile(`"k":"[^"]*"`).ReplaceAllLiteral(real, append([]byte(`"k":`), text...))
			if p := l.get(path + "&cursor=" + base64.RawURLEncoding.EncodeToString(forged)).Want(400).
				Problem(); p.Errors[0].Field != "cursor" {
				t.Errorf("%s with %q: %+v", query, key, p)
			}
		}
	}
}

func TestTheLongestCursorIsAccepted(t *testing.T) {
	l := newLive(t)
	for i := range 2 {
		l.side.Command("order", fmt.Sprintf("%0128d", i), &orderv1.PlaceOrder{
			Customer: strings.Repeat("<", 100),
			Lines: []*orderv1.Line{
				{Sku: "cd", Name: "CD", Quantity: 1, Total: &typev1.Money{Amount: "1", Currency: "USD"}},
			},
		}, time.Now())
	}

	const path = "/v1/orders?limit=1&sort=customer"
	cursor := apitest.Decode[orderList](t, l.get(path).Want(200).Body).Cursor
	require.Greater(t, len(cursor), 1000)
	l.get(path + "&cursor=" + cursor).Want(200)
}
