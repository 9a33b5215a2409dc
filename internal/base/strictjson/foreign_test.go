package strictjson

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type origin struct{ Venue string }

type trade struct {
	origin
	Price   string `json:"p"`
	TradeID int64
	Legs    []*trade         `json:"legs"`
	ByName  map[string]trade `json:"byName"`
	ByID    map[int]string   `json:"byId"`
	Pair    *[2]int          `json:"pair"`
	Rate    float64          `json:"rate"`
	Small   float32          `json:"small"`
	Extra   any              `json:"extra"`
	Number  json.Number      `json:"number"`
	Raw     json.RawMessage  `json:"raw"`
}

func TestForeignDocumentsAreReadAsMeant(t *testing.T) {
	for document, want := range map[string]trade{
		`{"p":"0.0015","P":"250.00"}`:              {Price: "0.0015"},
		`{"P":"250.00","p":"0.0015"}`:              {Price: "0.0015"},
		`{"P":"250.00"}`:                           {},
		`{"legs":[{"p":"1","P":"2","tradeId":7}]}`: {Legs: []*trade{{Price: "1", TradeID: 7}}},
		`{"byName":{"a":{"P":"2"},"A":{"p":"1"}}}`: {ByName: map[string]trade{"a": {}, "A": {Price: "1"}}},
		`{"venue":"x","new":{"a":[1e999]}} `:       {origin: origin{Venue: "x"}},
		`{"tradeid":9007199254740993}`:             {TradeID: 9007199254740993},
		`{"number":9007199254740993}`:              {Number: "9007199254740993"},
		`{"raw":[9007199254740993]}`:               {Raw: json.RawMessage(`[9007199254740993]`)},
		`{"tradeId":3.0,"pair":[-2E1,150e-1]}`:     {TradeID: 3, Pair: &[2]int{-20, 15}},
		`{"tradeId":9007199254740993.00}`:          {TradeID: 9007199254740993},
		`{"number":3.0}`:                           {Number: "3.0"},
		`{"rate":6.02e23,"extra":0.1}`:             {Rate: 6.02e23, Extra: 0.1},
	} {
		t.Run(document, func(t *testing.T) {
			var got trade
			require.NoError(t, DecodeForeign([]byte(document), &got))
			require.Equal(t, want, got)
		})
	}
}

func TestAmbiguousForeignDocumentsAreRejected(t *testing.T) {
	for document, want := range map[string]string{
		`{"p":"1","p":"2"}`:                   "duplicate",
		`{"p":"1","\u0070":"2"}`:              "duplicate",
		`{"extra":{"a":1,"a":2}}`:             "duplicate",
		`{"byId":{"1":"a","01":"b"}}`:         "duplicate",
		`{"tradeId":1,"TRADEID":2}`:           "second one for the field TradeID",
		`{"p":"1"} {"p":"2"}`:                 "more after the value",
		`{"p":"1"}]`:                          "more after the value",
		`{"legs":[`:                           "EOF",
		`{"legs":[}`:                          "invalid character",
		"{\"p\":\"\xff\"}":                    "UTF-8",
		`{"p":"\ud800"}`:                      "surrogate",
		`{"pair":[1,2,3]}`:                    "pair",
		`{"rate":9007199254740993}`:           "would round",
		`{"tradeId":3.5}`:                     "int64",
		`{"tradeId":3.0000000000000000001}`:   "int64",
		`{"tradeId":1e19}`:                    "int64",
		`{"tradeId":1e-999999}`:               "int64",
		`{"small":16777217}`:                  "would round",
		`{"extra":{"a":[-9007199254740993]}}`: "would round",
	} {
		t.Run(document, func(t *testing.T) {
			require.ErrorContains(t, DecodeForeign([]byte(document), new(trade)), want)
		})
	}
}

type Remark struct{ Remark string }

type payment struct {
	origin
	*Remark
	Cents   int64                 `json:"cents"`
	Fee     int64                 `json:"fee,omitempty"`
	Booked  time.Time             `json:"booked,omitzero"`
	Refund  *int64                `json:"refund"`
	Parts   []struct{ Cents int } `json:"parts"`
	Rates   map[string]int        `json:"rates,omitempty"`
	Ignored string                `json:"-"`
}

func TestCompleteDocumentsMayOmitOptionalMembers(t *testing.T) {
	for _, document := range []string{
		`{"venue":"x","cents":7,"parts":null}`,
		`{"venue":"x","cents":7.0,"parts":null,"fee":null,"booked":null,"refund":null,"new":null}`,
		`{"venue":"x","cents":0.70e1,"parts":null}`,
	} {
		var got payment
		require.NoError(t, DecodeComplete([]byte(document), &got), document)
		require.Equal(t, payment{origin: origin{Venue: "x"}, Cents: 7}, got, document)
	}
}

func TestIncompleteDocumentsAreRejected(t *testing.T) {
	for document, want := range map[string]string{
		`{"venue":"x","amountCents":7,"parts":[]}`:              `"/cents" is missing`,
		`{"venue":"x","Cents":7,"parts":[]}`:                    `"/cents" is missing`,
		`{"cents":7,"parts":[]}`:                                `"/Venue" is missing`,
		`{"venue":"x","cents":7}`:                               `"/parts" is missing`,
		`{"venue":"x","cents":7,"parts":[{"cents":1},{}]}`:      `"/parts/1/Cents" is missing`,
		`{"venue":"x","cents":null,"parts":[]}`:                 `"/cents" is null`,
		`{"venue":"x","cents":7,"parts":[null]}`:                `"/parts/0" is null`,
		`{"venue":"x","cents":7,"parts":[],"rates":{"a":null}}`: `"/rates/a" is null`,
		`{"venue":"x","cents":300.00,"parts":[]}`:               `"/cents" has decimal places`,
	} {
		require.ErrorContains(t, DecodeComplete([]byte(document), new(payment)), want, document)
	}
}

func TestCallersMustSendValidUnicode(t *testing.T) {
	for _, document := range []string{"{\"p\":\"\xff\"}", `{"p":"\ud800"}`} {
		require.ErrorContains(t, Decode([]byte(document), new(trade)), "Unicode")
	}
}

func TestEncodeForeign(t *testing.T) {
	t.Parallel()
	value := trade{Price: "<\ufffd>", Number: "1.50", Raw: json.RawMessage(`[1]`), ByID: map[int]string{1: "a"}}
	want, err := json.Marshal(value)
	require.NoError(t, err)

	got, err := EncodeForeign(value)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got))

	_, err = EncodeForeign(trade{Price: "\xff"})
	require.ErrorContains(t, err, "UTF-8")
}
