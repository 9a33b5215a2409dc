package jsonschema

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// The validator computes exactly with numbers, and copies the path of each error. Without these limits, a small body
// such as 1e999999 would take much time or memory.
const (
	maxDepth        = 100
	maxNumberLength = 100
)

var hugeExponent = regexp.MustCompile(`[eE][+-]?\d{4}`)

// validate returns an error, which quotes nothing from the body, unless the body satisfies the schema.
func (c *codec) validate(body []byte) error {
	if err := checkTokens(body); err != nil {
		return err
	}

	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return errors.New("the body is not one JSON value")
	}

	err = c.compiled.Validate(value)
	if violation, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		return describe(violation)
	}

	return err
}

// checkTokens checks the syntax and the limits.
func checkTokens(body []byte) error {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(body))
	for {
		token, err := decoder.ReadToken()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the body has invalid JSON or a duplicate member after byte %d", decoder.InputOffset())
		case decoder.StackDepth() > maxDepth:
			return fmt.Errorf("the body has more than %d levels", maxDepth)
		case token.Kind() == '0' && isHuge(token.String()):
			return fmt.Errorf("the number before byte %d has too many digits", decoder.InputOffset())
		}
	}
}

func isHuge(number string) bool {
	return len(number) > maxNumberLength || hugeExponent.MatchString(number)
}

// describe names the first violated keyword by its location in the schema. The library's own message quotes the value,
// and the location in the body can contain the keys of a map.
func describe(violation *jsonschema.ValidationError) error {
	for len(violation.Causes) > 0 {
		violation = violation.Causes[0]
	}

	_, location, _ := strings.Cut(violation.SchemaURL, "#")
	keyword := path.Join("#", location, path.Join(violation.ErrorKind.KeywordPath()...))
	if required, ok := violation.ErrorKind.(*kind.Required); ok {
		return fmt.Errorf("the body violates %s of the schema: it lacks %s", keyword,
			strings.Join(required.Missing, ", "))
	}

	return fmt.Errorf("the body violates %s of the schema", keyword)
}
