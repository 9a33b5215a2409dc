package pages

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// undecodable matches the API's detail for a value that does not fit the type of its field. The groups are the field's
// path and the reason, which contains a position in a body that the user has never seen.
var undecodable = regexp.MustCompile(`(?:^|: )in (\S+): .*?\(line \d+:\d+\): (.*)`)

// typeMessages replace the reason of an undecodable value. The first one whose text is in the reason applies.
var typeMessages = []struct{ text, message string }{
	{"for uint32 ", "must be a whole number from 0 to 4,294,967,295"},
	{"for uint64 ", "must be a whole number from 0, with at most 19 digits"},
	{"32 field", "must be a whole number from -2,147,483,648 to 2,147,483,647"},
	{"64 field", "must be a whole number with at most 18 digits"},
	{"for bytes ", "must be in Base64"},
	{"protobuf.Duration", "must be a number of seconds, such as 90s or 1.5s"},
	{"protobuf.Timestamp", notATime},
	{"for enum ", "must be one of the choices"},
}

// placeErrors assigns the errors of a command's problem to the inputs of its form.
func placeErrors(failure *api.Problem, fields []field) {
	if match := undecodable.FindStringSubmatch(failure.Detail); match != nil {
		failure.Errors = []event.FieldError{{Field: match[1], Message: typeMessage(match[2])}}
	}

	names := map[string]string{}
	addNames(names, fields)
	for i, e := range failure.Errors {
		failure.Errors[i] = event.FieldError{Field: inputOf(e.Field, names), Message: renumber(e.Message, names)}
	}

	failure.Detail = renumber(failure.Detail, names)
}

func typeMessage(reason string) string {
	for _, known := range typeMessages {
		if strings.Contains(reason, known.text) {
			return known.message
		}
	}

	return "does not have the type of this field"
}

// addNames adds the names of all inputs and groups, by their pathKey.
func addNames(names map[string]string, fields []field) {
	for _, f := range fields {
		names[pathKey(strings.TrimPrefix(f.Name, "."))] = f.Name
		addNames(names, f.Fields)
	}
}

// pathKey returns the same text for the spellings of a path in JSON and in the schema, such as "unitPrice" and
// "unit_price".
func pathKey(path string) string { return strings.ToLower(strings.ReplaceAll(path, "_", "")) }

// inputOf returns the name of the innermost input or group that contains a path, or else the path itself.
func inputOf(path string, names map[string]string) string {
	for outer := path; outer != ""; outer = outer[:max(0, strings.LastIndexAny(outer, ".["))] {
		if name, found := names[pathKey(outer)]; found {
			return name
		}
	}

	if name, found := headerInputs[path]; found {
		return name
	}

	return path
}

// headerInputs has the inputs whose values are not in the body, by the name that the API's errors use.
var headerInputs = map[string]string{"If-Match": "expected"}

// itemPath matches the path of a list's item, or of a field in it. itemIndex matches each index in such a path.
var (
	itemPath  = regexp.MustCompile(`[\w.]+\[\d+\](?:\.\w+|\[\d+\])*`)
	itemIndex = regexp.MustCompile(`\[\d+\]`)
)

// renumber replaces the paths of a form's items in a text, because the form counts from 1: lines[1].sku becomes
// "lines 2 sku".
func renumber(text string, names map[string]string) string {
	return itemPath.ReplaceAllStringFunc(text, func(path string) string {
		if _, found := names[pathKey(path)]; !found {
			return path
		}

		return renumberAll(path)
	})
}

// renumberAll is like renumber for the reason of a refusal, whose form is not known.
func renumberAll(text string) string {
	return itemPath.ReplaceAllStringFunc(text, func(path string) string {
		path = itemIndex.ReplaceAllStringFunc(path, func(index string) string {
			n, err := strconv.Atoi(strings.Trim(index, "[]"))
			if err != nil {
				return index
			}

			return " " + strconv.Itoa(n+1)
		})
		return strings.ReplaceAll(path, ".", " ")
	})
}
