package table

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
)

// objectParser turns JSON objects into the cells of rows.
type objectParser struct {
	input   bytes.Buffer
	decoder jsontext.Decoder
	names   []string
	last    *header // Most rows have the same members as the previous row, and share its header.
}

func (p *objectParser) parse(object string, row *Row) error {
	p.input.Reset()
	p.input.WriteString(object)
	p.decoder.Reset(&p.input)
	if err := p.readMembers(object, row); err != nil {
		return errorAt(row.place.Line, "each line must be one JSON object: %s",
			strings.TrimPrefix(strictjson.Shorten(err).Error(), "jsontext: "))
	}

	if p.last == nil || !slices.Equal(p.last.names, p.names) {
		p.last = newHeader(slices.Clone(p.names), row.place.Line)
	}
	if len(p.last.repeated) > 0 {
		return errorAt(row.place.Line, "two members have the same name, apart from letter case and punctuation")
	}

	row.header = p.last
	return nil
}

func (p *objectParser) readMembers(object string, row *Row) error {
	if start, err := p.decoder.ReadToken(); err != nil {
		return err
	} else if start.Kind() != '{' {
		return errors.New("this line does not begin with {")
	}

	row.cells, row.kinds = make([]string, 0, len(p.names)), make([]jsontext.Kind, 0, len(p.names))
	p.names = p.names[:0]
	for p.decoder.PeekKind() != '}' {
		name, _, err := p.readValue(object)
		if err != nil {
			return err
		}

		value, kind, err := p.readValue(object)
		if err != nil {
			return err
		}

		p.names = append(p.names, name)
		row.cells, row.kinds = append(row.cells, value), append(row.kinds, kind)
	}

	if _, err := p.decoder.ReadToken(); err != nil {
		return err
	}
	if _, err := p.decoder.ReadToken(); !errors.Is(err, io.EOF) {
		return errors.New("text follows the object")
	}

	return nil
}

// readValue returns the content of a string, "" for null, and the JSON of any other value.
func (p *objectParser) readValue(object string) (string, jsontext.Kind, error) {
	value, err := p.decoder.ReadValue()
	if err != nil {
		return "", 0, err
	}

	end := int(p.decoder.InputOffset())
	text := object[end-len(value) : end]
	switch kind := value.Kind(); {
	case kind == 'n':
		return "", kind, nil
	case kind != '"':
		return text, kind, nil
	case !strings.Contains(text, `\`):
		return text[1 : len(text)-1], kind, nil
	default:
		unquoted, err := jsontext.AppendUnquote(nil, value)
		return string(unquoted), kind, err
	}
}

// nestedCell finds a column such as total.amount inside the member total.
func (r *Row) nestedCell(column string) cell {
	outer, inner, isNested := strings.Cut(column, ".")
	if !isNested {
		return cell{}
	}

	object := r.cell(outer)
	nested := object.members()
	if nested == nil {
		return cell{}
	}

	found := nested.cell(inner)
	if found.exists() {
		found.column = object.column + "." + found.column
	}

	return found
}

// members returns the members of a JSON object as cells, or nil for any other value.
func (c cell) members() *Row {
	if c.kind != '{' {
		return nil
	}

	row := &Row{}
	if err := new(objectParser).parse(c.text, row); err != nil {
		return nil // The object is a map whose keys have the same Key, so they are no columns.
	}

	return row
}
