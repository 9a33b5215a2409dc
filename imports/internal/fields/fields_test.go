package fields

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	_ "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

const schema = `syntax = "proto3";
package test;
import "buf/validate/validate.proto";
import "cqrsflow/type/v1/money.proto";
import "google/protobuf/duration.proto";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";

enum Status { STATUS_UNSPECIFIED = 0; STATUS_IN_STOCK = 1; }

message Sell {
  string stock_code = 1;
  int32 small = 2;
  sint64 large = 3;
  uint32 count = 4;
  fixed64 huge = 5;
  float ratio = 6;
  double weight = 7;
  bool gift = 8;
  bytes blob = 9;
  Status status = 10;
  google.protobuf.Timestamp sold_at = 11;
  google.protobuf.Duration wait = 12;
  google.protobuf.Int32Value rank = 13;
  cqrsflow.type.v1.Money total = 14;
  repeated int32 sizes = 15;
  map<string, Status> shelves = 16;
  oneof payment { string card = 17; string voucher = 18; }
  optional int32 floor = 19;
  string rate = 20 [(buf.validate.field).string.pattern = "^[0-9]+([.][0-9]+)?$"];
  google.protobuf.Value extra = 21;
}`

func sell(t *testing.T) protoreflect.MessageType {
	return dynamicpb.NewMessageType(prototest.Messages(t, schema).ByName("Sell"))
}

// read returns the JSON or the error of each row of a file with the column id.
func read(t *testing.T, message protoreflect.MessageType, text string, opts Options) (results []string) {
	t.Helper()
	f, err := table.Open(strings.NewReader(text), table.Options{Columns: []string{"id"}})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, f.Close()) })

	opts.Other = append(opts.Other, "id")
	mapping, err := New(message, f.Columns(), opts)
	require.NoError(t, err)
	for row, err := range f.Rows() {
		require.NoError(t, err)
		m := mapping.Read(row)
		if row.Err() != nil {
			results = append(results, row.Err().Error())
		} else {
			json, err := protojson.Marshal(m)
			require.NoError(t, err)
			results = append(results, string(json))
		}
	}

	return results
}

func TestEachKindOfFieldIsRead(t *testing.T) {
	message := sell(t)
	for _, test := range [][3]string{
		{"Stock Code", "1,50", `{"stockCode":"1,50"}`},
		{"small", "-2147483648", `{"small":-2147483648}`},
		{"large", "1 234", `{"large":"1234"}`},
		{"count", "4294967295", `{"count":4294967295}`},
		{"huge", "18446744073709551615", `{"huge":"18446744073709551615"}`},
		{"ratio", "0,5", `{"ratio":0.5}`},
		{"weight", "1.234,5", `{"weight":1234.5}`},
		{"gift", "WAHR", `{"gift":true}`},
		{"blob", "aGk=", `{"blob":"aGk="}`},
		{"status", "In Stock", `{"status":"STATUS_IN_STOCK"}`},
		{"status", "status_in_stock", `{"status":"STATUS_IN_STOCK"}`},
		{"status", "1", `{"status":"STATUS_IN_STOCK"}`},
		{"soldAt", "3.12.2010 8:26", `{"soldAt":"2010-12-03T08:26:00Z"}`},
		{"wait", "1h30m", `{"wait":"5400s"}`},
		{"wait", "-0:01:30.5", `{"wait":"-90.500s"}`},
		{"rank", "0", `{"rank":0}`},
		{"floor", "0", `{"floor":0}`},
		{"floor", "", `{}`},
		{"Total.Amount", "2,55", `{"total":{"amount":"2.55"}}`},
		{"total.amount", "", `{}`},
		{"total.amount", "12.5000", `{"total":{"amount":"12.50"}}`},
		{"total.amount", "12.5010", `{"total":{"amount":"12.501"}}`},
		{"rate", "1.1000", `{"rate":"1.1000"}`},
		{"stock_code", "\ufa19e\u0301", `{"stockCode":"\ufa19e\u0301"}`},
		{"total", `{"amount":"2.55"}`, `{"total":{"amount":"2.55"}}`},
		{"rate", "0,19", `{"rate":"0.19"}`},
		{"rate", "008.45", `{"rate":"008.45"}`},
		{"sizes", "[1, 2]", `{"sizes":[1,2]}`},
		{"sizes", "[]", `{}`},
		{"shelves", `{"a":"in_stock"}`, `{"shelves":{"a":"STATUS_IN_STOCK"}}`},
		{"extra", "5", `{"extra":5}`},
	} {
		assert.JSONEq(t, test[2], read(t, message, "id;"+test[0]+"\nx;"+test[1], Options{})[0], test)
	}
}

func TestAWrongValueIsRefusedWithItsColumn(t *testing.T) {
	message := sell(t)
	for _, test := range [][3]string{
		{"small", "2147483648", "is not between"},
		{"small", "300.00", "check the unit"},
		{"count", "-1", "is not between"},
		{"huge", "-1", "out of range"},
		{"ratio", "1e39", "is not between"},
		{"rank", "1e10", "is not between"},
		{"blob", "!", "blob"},
		{"status", "lost", "not one of unspecified, in_stock"},
		{"status", "7", "not one of"},
		{"wait", "1:30", "not a duration"},
		{"wait", "90", "not a duration"},
		{"total", "2.55", "name the column like total.amount"},
		{"total", `{"cents":1}`, "cents"},
		{"total.amount", "1.234", "--decimal"},
		{"sizes", "1,2", "not a JSON array"},
		{"sizes", `[1],"small":2`, "not a JSON array"},
		{"sizes", "[300.00]", "check the unit"},
	} {
		got := read(t, message, "id;"+test[0]+"\nx;"+test[1], Options{})[0]
		assert.Contains(t, got, "line 2, column "+test[0]+": ")
		assert.Contains(t, got, test[2])
	}
}

func TestOnlyOneFieldOfAOneofHasAValue(t *testing.T) {
	got := read(t, sell(t), "id,card,voucher\nx,,v\ny,c,v\n", Options{})
	assert.JSONEq(t, `{"voucher":"v"}`, got[0])
	assert.Equal(t, "line 3, column voucher: only one of the fields card and voucher can have a value", got[1])
}

func TestOptionsSelectTheFields(t *testing.T) {
	got := read(t, sell(t), "id,small,large,Price,total.currency\nx,1,2,3.50,EUR\n", Options{
		Other: []string{"Small", "large"}, Ignored: []string{"LARGE"},
		Renamed: map[string]string{"price": "total.amount"},
	})
	assert.JSONEq(t, `{"small":1,"total":{"amount":"3.50","currency":"EUR"}}`, got[0])
}

func TestNewRefusesColumnsThatItCannotAssign(t *testing.T) {
	message := sell(t)
	for _, test := range []struct {
		header string
		opts   Options
		want   string
	}{
		{"small,Remarks", Options{}, `"Remarks".*--ignore.*--column.*stock_code, small.*total.amount`},
		{"sold_at.seconds", Options{}, "no field has this name"},
		{"total,total.amount", Options{}, `"total" also fills`},
		{"n,small", Options{Renamed: map[string]string{"n": "small"}}, `"n" also fills`},
		{"n", Options{Renamed: map[string]string{"n": "tiny"}}, `the field "tiny", but the fields`},
		{"small", Options{Renamed: map[string]string{"n": "large"}}, "the file does not have"},
		{"card", Options{Ignored: []string{"crad"}}, "the file does not have"},
		{"n", Options{Ignored: []string{"n"}, Renamed: map[string]string{"N": "small"}}, "twice"},
	} {
		_, err := New(message, strings.Split(test.header, ","), test.opts)
		require.ErrorIs(t, err, event.ErrInvalid, test.header)
		assert.Regexp(t, test.want, err.Error())
	}
}

func TestEachLineOfJSONCanHaveOtherMembers(t *testing.T) {
	got := read(t, sell(t), `{"id":1,"small":2,"card":null,"extra":"5"}
		{"id":2,"remarks":"x"}
		{"total":{"amount":"2.55"},"sizes":[1],"import_error":"no"}
		{"stock_code":{"a":1}}`, Options{})
	assert.JSONEq(t, `{"small":2,"extra":"5"}`, got[0])
	assert.Regexp(t, "^line 2, column remarks: .*--ignore.*--column", got[1])
	assert.JSONEq(t, `{"total":{"amount":"2.55"},"sizes":[1]}`, got[2])
	assert.Contains(t, got[3], "must be a text")
}

func TestAGeneratedMessageIsFilled(t *testing.T) {
	got := read(t, new(samplev1.Sample).ProtoReflect().Type(),
		"id;status;measured at;parts\nx;RUNNING;2010-12-03;[{\"number\":1}]\n", Options{})
	assert.JSONEq(t,
		`{"status":"SAMPLE_STATUS_RUNNING","measuredAt":"2010-12-03T00:00:00Z","parts":[{"number":1}]}`, got[0])
}

func TestColumnOf(t *testing.T) {
	mapping, err := New(sell(t), []string{"Stock Code", "Price", "Sizes"},
		Options{Renamed: map[string]string{"price": "total.amount"}})
	require.NoError(t, err)
	for field, want := range map[string]string{
		"stockCode": "Stock Code", "total.amount": "Price", "total": "Price", "sizes[1]": "Sizes",
		"total.currency": "", "small": "", "": "",
	} {
		assert.Equal(t, want, mapping.ColumnOf(field), field)
	}
}
