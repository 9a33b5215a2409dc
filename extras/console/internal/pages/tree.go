package pages

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
)

// node is a JSON value. Its members stay in the API's order, which is chosen for readers.
type node struct {
	// Key is the member's name; empty in lists.
	Key string
	// Text is a scalar value, formatted for people. It is empty for objects and lists.
	Text string
	// At is set if Text is a time.
	At time.Time
	// Items are the members of an object or the items of a list.
	Items []*node
	list  bool // true for a list, false for an object or a scalar
}

// parseTree parses JSON. It returns nil for null and for invalid JSON.
func parseTree(text []byte) *node {
	value := gjson.ParseBytes(text)
	if value.Type == gjson.Null || !gjson.ValidBytes(text) {
		return nil
	}

	return nodeOf(value)
}

// nodeOf converts a JSON value, including all values nested in it.
func nodeOf(value gjson.Result) *node {
	result := &node{}
	switch value.Type {
	case gjson.JSON:
		result.list = value.IsArray()
		value.ForEach(func(key, member gjson.Result) bool {
			item := nodeOf(member)
			item.Key = key.Str
			result.Items = append(result.Items, item)
			return true
		})
		if money := result.money(); money != "" {
			*result = node{Text: money}
		}
	case gjson.String:
		result.Text = value.Str
		if at := timeOf(value.Str); !at.IsZero() {
			result.Text, result.At = utc.format(at, exactLayout), at
		}
	case gjson.Number:
		result.Text = plainNumber(value.Raw)
	case gjson.True:
		result.Text = "yes"
	case gjson.False:
		result.Text = "no"
	case gjson.Null:
		result.Text = "null"
	}

	return result
}

// money returns an object with amount and currency as one text, and "" for anything else.
func (n *node) money() string {
	if !n.list && len(n.Items) == 2 && n.Items[0].Key == "amount" && n.Items[1].Key == "currency" &&
		n.Items[0].Items == nil {
		return n.Items[0].Text + " " + n.Items[1].Text
	}

	return ""
}

// timeOf parses an RFC 3339 time. It returns the zero time for any other string.
func timeOf(s string) time.Time {
	// Most strings are not times. This check excludes them without the cost of parsing.
	const maxLength = 40
	if len(s) < len("2006-01-02T15:04:05Z") || len(s) > maxLength || s[len(time.DateOnly)] != 'T' {
		return time.Time{}
	}

	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil {
		return time.Time{}
	}

	return t.UTC()
}

// plainNumber writes a number without its exponent. Numbers that have no exponent or are very large stay unchanged.
func plainNumber(text string) string {
	if f, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "eE") && math.Abs(f) < 1e21 {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}

	return text
}

// line is a line of a tree on the page, with a mark if the value has changed.
type line struct {
	Depth int
	// First marks the first line of a list's item.
	First bool
	Key   string
	Text  string
	// At is set if Text is a time.
	At time.Time
	// Stream is the stream that Text names, such as order/o-1. It is usually empty.
	Stream string
	// IsEmpty is true for an empty text, list or object.
	IsEmpty bool
	// Was is the previous text if Change is "changed". WasAt is set if that text is a time.
	Was   string
	WasAt time.Time
	// Change is "added", "removed", "changed" or empty. "folded" stands for unchanged items that are left out; Text is
	// their number.
	Change string
}

// maxDepth is the deepest level that is still indented further.
const maxDepth = 6

// plainLines returns a tree's lines, without changes.
func plainLines(n *node) []line {
	if n == nil {
		return nil
	}

	return (&differ{}).itemsLines(0, "", n.Items)
}

// diffLines returns the lines of the new tree, and marks the changes from the old tree. Items of lists are matched by
// the first value in them, wherever they are in the list. Long runs of unchanged items are shortened, unless showAll is
// true.
func diffLines(before, after *node, showAll bool) []line {
	d := &differ{fold: !showAll}
	switch {
	case after == nil:
		return nil
	case before == nil:
		return d.itemsLines(0, "added", after.Items)
	}

	return d.diffMembers(0, before, after)
}

// differ converts trees into lines. If fold is true, it shortens long runs of unchanged list items.
type differ struct{ fold bool }

// itemsLines returns the lines of items that are new, removed or unchanged as a whole.
func (d *differ) itemsLines(depth int, change string, items []*node) (out []line) {
	for _, n := range items {
		out = append(out, d.itemLines(n, depth, change)...)
	}

	return out
}

// itemLines returns the lines of a node and its children, all marked with the same change.
func (d *differ) itemLines(n *node, depth int, change string) []line {
	if n.Key == "" && n.Items != nil { // a list's item has no line of its own
		return markFirst(d.itemsLines(depth, change, n.Items))
	}

	return append([]line{lineOf(n, depth, change)}, d.itemsLines(depth+1, change, n.Items)...)
}

// markFirst marks the first line of a list item.
func markFirst(lines []line) []line {
	if len(lines) > 0 {
		lines[0].First = true
	}

	return lines
}

func lineOf(n *node, depth int, change string) line {
	return line{
		Depth:   min(depth, maxDepth),
		First:   n.Key == "",
		Key:     n.Key,
		Text:    n.Text,
		At:      n.At,
		IsEmpty: n.Text == "" && len(n.Items) == 0,
		Change:  change,
	}
}

// diffMembers compares two objects or two lists.
func (d *differ) diffMembers(depth int, before, after *node) []line {
	beforeIDs := siblingIDs(before.Items)
	afterIDs := siblingIDs(after.Items)
	oldIndex := map[string]int{}
	kept := map[string]bool{}
	for i, id := range beforeIDs {
		oldIndex[id] = i
	}

	for _, id := range afterIDs {
		kept[id] = true
	}

	var parts [][]line
	next := 0                         // the index of the first old item that has not been checked for removal
	addRemovedUpTo := func(end int) { // removed parts stay where they were
		for ; next < end; next++ {
			if !kept[beforeIDs[next]] {
				parts = append(parts, d.itemLines(before.Items[next], depth, "removed"))
			}
		}
	}
	for i, n := range after.Items {
		index, existed := oldIndex[afterIDs[i]]
		if !existed {
			parts = append(parts, d.itemLines(n, depth, "added"))
			continue
		}

		addRemovedUpTo(index)
		parts = append(parts, d.diffNode(depth, before.Items[index], n))
	}

	addRemovedUpTo(len(before.Items))
	if d.fold && after.list {
		parts = foldUnchanged(parts, depth)
	}

	return slices.Concat(parts...)
}

// diffNode compares a member or list item that exists in both trees.
func (d *differ) diffNode(depth int, before, after *node) []line {
	switch {
	case before.Items == nil && after.Items == nil:
		l := lineOf(after, depth, "")
		if before.Text != after.Text {
			l.Change = "changed"
			l.Was, l.WasAt = before.Text, before.At
		}

		return []line{l}
	case after.Key == "":
		return markFirst(d.diffMembers(depth, before, after))
	}

	return append([]line{lineOf(after, depth, "")}, d.diffMembers(depth+1, before, after)...)
}

// shownEnds is how many unchanged items are shown before and after the omitted items.
const shownEnds = 2

// foldUnchanged shortens long runs of unchanged items.
func foldUnchanged(parts [][]line, depth int) [][]line {
	var out [][]line
	unchanged := func(p []line) bool { return !slices.ContainsFunc(p, func(l line) bool { return l.Change != "" }) }
	for i := 0; i < len(parts); {
		end := i
		for end < len(parts) && unchanged(parts[end]) {
			end++
		}

		if hidden := end - i - 2*shownEnds; hidden > shownEnds {
			out = append(out, parts[i:i+shownEnds]...)
			out = append(out, []line{{Depth: min(depth, maxDepth), Change: "folded", Text: strconv.Itoa(hidden)}})
			out = append(out, parts[end-shownEnds:end]...)
		} else {
			out = append(out, parts[i:end]...)
		}

		if end < len(parts) {
			out = append(out, parts[end])
			end++
		}

		i = end
	}

	return out
}

// siblingIDs returns an ID for each node that is unique among its siblings. The ID of a member is its name. The ID of a
// list item is the first value in the item.
func siblingIDs(items []*node) []string {
	out := make([]string, len(items))
	seen := map[string]int{}
	for i, n := range items {
		id := n.Key
		if id == "" && len(n.Items) > 1 && n.Items[0].Items == nil {
			id = n.Items[0].Key + "=" + n.Items[0].Text
		}
		if id == "" {
			id = "=" + n.Text
		}

		seen[id]++
		out[i] = id + "#" + strconv.Itoa(seen[id])
	}

	return out
}

// without removes members that the page shows elsewhere.
func (n *node) without(keys ...string) *node {
	if n != nil {
		n.Items = slices.DeleteFunc(n.Items, func(i *node) bool { return slices.Contains(keys, i.Key) })
	}

	return n
}

// addStreamLinks sets the Stream of lines that refer to a stream, such as an order's customer.
func (c *catalog) addStreamLinks(lines []line) []line {
	for i := range lines {
		if l := &lines[i]; c.findAggregate(l.Key) != nil && event.CheckStreamID(l.Text) == nil {
			l.Stream = l.Key + "/" + l.Text
		}
	}

	return lines
}
