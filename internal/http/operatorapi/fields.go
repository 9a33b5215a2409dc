package operatorapi

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// field connects a field of a request with a parameter of the URL, in both directions.
type field struct {
	api.Param
	// value is the field as text. It is empty if the parameter is left out.
	value string
	// read sets the field from a request. It reports a malformed value with Params.Fail.
	read func(*api.Call)
}

// consumerInPath is the variable {consumer}.
func consumerInPath(name *string) field {
	param := api.PathParam("consumer", "The name of the consumer.")
	return field{param, *name, func(call *api.Call) { *name = call.Vars[param.Name] }}
}

func text[T ~string](value *T, name, about string) field {
	read := func(call *api.Call) { *value = T(call.Params.Text(name)) }
	return field{api.TextParam(name, about), string(*value), read}
}

// longText is a text that can be longer than Params.Text permits. The verb must validate it.
func longText[T ~string](value *T, name, about string) field {
	f := text(value, name, about)
	f.read = func(call *api.Call) { *value = T(call.Params.Values.Get(name)) }
	return f
}

// list has values that are separated by commas. It keeps empty elements, so that the verb rejects them. An empty list
// would select everything.
func list[T ~string](values *[]T, name, about string) field {
	var texts []string
	for _, value := range *values {
		texts = append(texts, string(value))
	}

	return field{api.TextParam(name, about), strings.Join(texts, ","), func(call *api.Call) {
		if call.Params.Has(name) {
			for element := range strings.SplitSeq(call.Params.Values.Get(name), ",") {
				*values = append(*values, T(element))
			}
		}
	}}
}

func flag(value *bool, name, about string) field {
	f := field{Param: api.TextParam(name, about), read: func(call *api.Call) {
		given := call.Params.Text(name)
		if given != "" && given != "true" && given != "false" {
			call.Params.Fail(name, "must be true or false")
		}

		*value = given == "true"
	}}
	if *value {
		f.value = "true"
	}

	return f
}

// instant is a time. A request can also have a date.
func instant(value *time.Time, name, about string) field {
	f := field{Param: api.TimeParam(name, about), read: func(call *api.Call) { *value = call.Params.Time(name) }}
	if !value.IsZero() {
		f.value = value.UTC().Format(time.RFC3339Nano)
	}

	return f
}

// number is a whole number, with the range and the default of an api.NumberParam. mistake is the message for any other
// value. A client always sends it.
func number[T int | int64](value *T, param api.Param, mistake string) field {
	return field{param, strconv.FormatInt(int64(*value), 10), func(call *api.Call) {
		if !call.Params.Has(param.Name) && !param.Required {
			byDefault, _ := param.Schema.Default.(int)
			*value = T(byDefault)
			return
		}

		n, err := strconv.ParseInt(call.Params.Text(param.Name), 10, 64)
		isTooLow := param.Schema.Minimum != nil && float64(n) < *param.Schema.Minimum
		isTooHigh := param.Schema.Maximum != nil && float64(n) > *param.Schema.Maximum
		if err != nil || isTooLow || isTooHigh {
			call.Params.Fail(param.Name, mistake)
		}

		*value = T(n)
	}}
}

// limit is the size of a page.
func limit(value *int) field {
	param := api.NumberParam("limit", "Maximum number of items.", 1, jobs.MaxLimit, jobs.DefaultLimit)
	return number(value, param, fmt.Sprintf("must be a number from 1 to %d", jobs.MaxLimit))
}

func cursor(value *string) field { return longText(value, "cursor", api.CursorParam.Description) }
