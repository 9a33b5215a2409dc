package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// logicalTypes lists the logical types of the Avro specification by their underlying type. Readers must ignore all
// others. The uuid of a string is left out, because the text has the same meaning without it.
var logicalTypes = map[string][]string{
	"int": {"date", "time-millis"},
	"long": {
		"time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos",
		"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos",
	},
	"bytes": {"decimal", "big-decimal"},
	"fixed": {"decimal", "duration", "uuid"},
}

// promotions lists, for a type of a writer, the other types as which schema resolution can read it.
var promotions = map[string][]string{
	"int":    {"long", "float", "double"},
	"long":   {"float", "double"},
	"float":  {"double"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

// roundingPromotions lists the promotions that can change a value.
var roundingPromotions = map[string][]string{"int": {"float"}, "long": {"float", "double"}}

// logicalType returns the logical type of a node if the specification defines it, or "".
func (n *node) logicalType() string {
	logical := text(n.attributes, "logicalType")
	if !slices.Contains(logicalTypes[n.kind], logical) {
		return ""
	}

	return logical
}

// hasUnit reports whether a value is a number or bytes, whose meaning depends on the annotations of its type.
func (n *node) hasUnit() bool {
	return slices.Contains([]string{"int", "long", "float", "double", "bytes", "fixed"}, n.kind)
}

// unit describes what a value means beyond its type. Kafka Connect and Debezium give many types only a connect.name,
// such as io.debezium.time.MicroTimestamp.
func (n *node) unit() string {
	logical, connectName := n.logicalType(), text(n.attributes, "connect.name")
	parameters, _ := n.attributes["connect.parameters"].(object)
	switch {
	case logical == "decimal":
		scale := cmp.Or(text(n.attributes, "scale"), "0")
		return fmt.Sprintf("the logical type decimal(%s, %s)", text(n.attributes, "precision"), scale)
	case logical != "":
		return "the logical type " + logical
	case !n.hasUnit() || connectName == "":
		return "no logical type or connect.name"
	case text(parameters, "scale") != "":
		return fmt.Sprintf("the connect.name %s with the scale %s", connectName, text(parameters, "scale"))
	default:
		return "the connect.name " + connectName
	}
}

// comparison finds the values whose meaning differs between two schemas that resolve. Schema resolution looks only at
// the underlying types, so it would read microseconds as milliseconds, and the text "12.34" as the digits of a decimal.
type comparison struct {
	// isPublishing is true if the application is the writer.
	isPublishing bool
	visited      map[[2]*node]bool
}

func newComparison() *comparison { return &comparison{visited: map[[2]*node]bool{}} }

// compare compares the values at a path, such as ".lines.price".
func (c *comparison) compare(path string, writer, reader *node) error {
	pair := [2]*node{writer, reader}
	if writer == nil || reader == nil || c.visited[pair] {
		return nil
	}

	c.visited[pair] = true
	if writer.kind == "union" || reader.kind == "union" {
		return c.compareBranches(path, writer.alternatives(), reader.alternatives())
	}

	if err := c.compareMeaning(writer, reader); err != nil {
		return errorAt(path, err)
	}

	for _, read := range reader.fields {
		if err := c.compare(path+"."+read.name, writtenType(writer, read), read.typ); err != nil {
			return err
		}
	}

	return c.compare(path, writer.element, reader.element)
}

func errorAt(path string, err error) error {
	return fmt.Errorf("the field %s %w", cmp.Or(strings.TrimPrefix(path, "."), "at the root"), err)
}

// compareBranches compares each of a writer's types with the reader's type that gets its values.
func (c *comparison) compareBranches(path string, writers, readers []*node) error {
	for _, writer := range writers {
		reader := matchingBranch(readers, writer)
		if reader != nil && isAmbiguous(writer, reader, writers, readers) {
			return errorAt(path, fmt.Errorf("would read the writer's %.200s as %s, although a union has several types "+
				"with that name; give the application's schema a branch with the writer's full name",
				writer.name, reader.name))
		}

		if err := c.compare(path, writer, reader); err != nil {
			return err
		}
	}

	return nil
}

// isAmbiguous reports whether two types match only without their namespaces, although one of the unions needs the
// namespaces to tell its branches apart.
func isAmbiguous(writer, reader *node, writers, readers []*node) bool {
	if writer.name == "" || reader.hasFullName(writer.name) {
		return false
	}

	isOtherSource := func(other *node) bool { return other != writer && reader.hasShortName(other.name) }
	isOtherTarget := func(other *node) bool { return other != reader && other.hasShortName(writer.name) }
	return slices.ContainsFunc(writers, isOtherSource) || slices.ContainsFunc(readers, isOtherTarget)
}

func (c *comparison) compareMeaning(writer, reader *node) error {
	written, read := text(writer.attributes, "logicalType"), text(reader.attributes, "logicalType")
	switch {
	case writer.unit() != reader.unit():
		return fmt.Errorf("has %s, but the writer's field has %.200s", reader.unit(), writer.unit())
	case reader.hasUnit() && written != "" && read != "" && written != read: // such as two units of another standard
		return fmt.Errorf("has the logical type %s, but the writer's field has %.200s", read, written)
	case c.isPublishing && read == "uuid" && written != "uuid": // Only then are the values checked.
		return fmt.Errorf("has the logical type %s, but the writer's field has none", read)
	case slices.Contains(roundingPromotions[writer.kind], reader.kind):
		return fmt.Errorf("is a %s, which would round the writer's %s; use the union [%q, %q]",
			reader.kind, writer.kind, writer.kind, reader.kind)
	default:
		return nil
	}
}

// hasFullName reports whether a reader's type has a full name, or an alias for it.
func (n *node) hasFullName(name string) bool {
	isName := func(alias string) bool { return qualified(namespaceOf(n.name), alias) == name }
	return n.name == name || slices.ContainsFunc(aliases(n.attributes), isName)
}

// hasShortName is like hasFullName, but ignores namespaces, as Avro's schema resolution does.
func (n *node) hasShortName(name string) bool {
	return unqualified(n.name) == unqualified(name) || slices.Contains(aliases(n.attributes), unqualified(name))
}

// matchingBranch returns the branch of a reader's union that gets the values of a writer's type, or nil.
func matchingBranch(branches []*node, writer *node) *node {
	isSameKind := func(b *node) bool {
		hasOtherSize := b.kind == "fixed" && text(b.attributes, "size") != text(writer.attributes, "size")
		return b.kind == writer.kind && !hasOtherSize
	}
	preferences := []func(*node) bool{
		func(b *node) bool { return isSameKind(b) && (writer.name == "" || b.hasFullName(writer.name)) },
		func(b *node) bool { return isSameKind(b) && b.hasShortName(writer.name) },
		func(b *node) bool { return slices.Contains(promotions[writer.kind], b.kind) },
	}
	for _, matches := range preferences {
		if i := slices.IndexFunc(branches, matches); i >= 0 {
			return branches[i]
		}
	}

	return nil
}

// writtenType returns the type of the writer's field that a reader's field gets, or nil if the writer lacks the field.
func writtenType(writer *node, read field) *node {
	for _, written := range writer.fields {
		if written.name == read.name || slices.Contains(aliases(read.attributes), written.name) {
			return written.typ
		}
	}

	return nil
}
