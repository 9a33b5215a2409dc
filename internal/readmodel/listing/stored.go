package listing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// PostgreSQL is slow at parsing a time or an amount out of JSON, and an index on such an expression does it for each
// write. So the table has a column for each time and each amount of the view, which the projector fills. These columns
// depend only on the view's schema, and not on Options.List, so that adding a field to a list needs no rebuild.

// maxStored limits the number of these columns, because a row must fit into a page of PostgreSQL.
const maxStored = 200

// tableColumns are names that a view can have, but that the table has taken, or that PostgreSQL reserves in tables.
var tableColumns = []string{"snapshot", "state_times", "tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"}

// isStored reports whether fields of the kind have a column in the table.
func (k Kind) isStored() bool { return k == Time || k == Money }

// addStored sets List.Stored. It visits the outermost fields first, and does not enter a message inside itself.
func (l *List) addStored() {
	for pending := childrenOf(nil, l.view); len(pending) > 0 && len(l.Stored) < maxStored; pending = pending[1:] {
		next := pending[0]
		if kind, _ := kindOf(next.last()); !kind.isStored() {
			pending = append(pending, childrenOf(next, next.last().Message())...)
			continue
		}

		field := l.fieldAt(next)
		if !slices.ContainsFunc(l.Stored, func(other Field) bool { return other.Column == field.Column }) {
			l.Stored = append(l.Stored, field)
		}
	}
}

// childrenOf returns the paths to the singular fields of a message that are messages themselves. parent leads to that
// message. The result is empty if parent has passed through the same message before.
func childrenOf(parent path, message protoreflect.MessageDescriptor) (children []path) {
	isInside := func(step protoreflect.FieldDescriptor) bool { return step.ContainingMessage() == message }
	if slices.ContainsFunc(parent, isInside) {
		return nil
	}

	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		isSingular := field.Cardinality() != protoreflect.Repeated
		if field.Kind() == protoreflect.MessageKind && isSingular && plainName.MatchString(field.JSONName()) {
			children = append(children, append(slices.Clip(parent), field))
		}
	}

	return children
}

// checkStored returns an error if a field needs a column in the table, but has none.
func (l *List) checkStored(field Field) error {
	for _, stored := range l.Stored {
		isOther := stored.Name != field.Name
		if isOther && field.hasColumn(stored.Column) {
			return columnTakenError(field, stored.Column)
		}
	}

	isSame := func(stored Field) bool { return stored.Name == field.Name }
	if field.Kind.isStored() && !slices.ContainsFunc(l.Stored, isSame) {
		return fmt.Errorf("the field %q is inside a recursive message, or the view has more than %d times and "+
			"amounts; copy the value to a field of the view itself", field.Name, maxStored)
	}

	return nil
}

// EncodedView is the view of a stream as codec.Marshal encodes it, or nil if the stream is hidden.
type EncodedView []byte

// StoredValue returns the value of a field of List.Stored in a view. A time is a time.Time in whole microseconds, or
// nil if it is unset. An amount is a pg.Numeric.
func (f Field) StoredValue(view EncodedView) any {
	value := codec.EncodedField{Bytes: view}
	for _, step := range f.path {
		value = codec.FindField(value.Bytes, step.Number())
	}

	if f.Kind == Money {
		const amountNumber = 1
		return numericOf(string(codec.FindField(value.Bytes, amountNumber).Bytes))
	}
	if value.Number == 0 {
		return nil
	}

	seconds, nanos := codec.DecodeTimestamp(value.Bytes)
	return time.Unix(seconds, int64(nanos)).UTC().Truncate(time.Microsecond)
}

// numericOf returns 0 for an amount that is not a number. An aggregate may record any text.
func numericOf(amount string) pg.Numeric {
	const maxWholeDigits, maxDecimals = 60, 20
	isDigits := func(text string, limit int) bool {
		return text != "" && len(text) <= limit && strings.Trim(text, "0123456789") == ""
	}

	whole, decimals, hasPoint := strings.Cut(strings.TrimPrefix(amount, "-"), ".")
	if !isDigits(whole, maxWholeDigits) || (hasPoint && !isDigits(decimals, maxDecimals)) {
		return "0"
	}

	return pg.Numeric(amount)
}

// IsPersonal reports whether a field of the view has personal data, or is inside a field that has.
func (l *List) IsPersonal(field Field) bool {
	marked := personal.Fields(l.view)
	isMarked := func(step protoreflect.FieldDescriptor) bool { return slices.Contains(marked, step) }
	return slices.ContainsFunc(field.path, isMarked)
}
