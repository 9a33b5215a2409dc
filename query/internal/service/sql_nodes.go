package service

import (
	"regexp"
	"slices"
	"strings"
)

// This file parses just enough SQL for sql_reads.go.

// sqlNode is a word in lower case, or what is in a pair of brackets or between CASE and END.
type sqlNode struct {
	word    string
	isGroup bool
	group   sqlNodes
}

type sqlNodes []sqlNode

const (
	// scopeWord stands for the scope. PostgreSQL allows no NUL in a statement.
	scopeWord = "\x00"
	// valueWord stands for a string, a number or a parameter.
	valueWord = "$"
)

const sqlName = `(?:"[^"]*"|[\pL_][\pL\d_$]*)`

// sqlToken matches comments and casts, which are skipped, values in its first group, and words in its second.
var sqlToken = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|::\s*` + sqlName + `|` +
	`([eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|\$\$.*?\$\$|[$@]\w+|\d+)|` +
	`(` + sqlName + `(?:\s*\.\s*` + sqlName + `)*|[<>!]?=|[()\[\],;\x00])`)

// parseSQL returns the nodes of a statement. The scope may be empty.
func parseSQL(sql, scope string) sqlNodes {
	if scope != "" {
		sql = strings.ReplaceAll(sql, scope, scopeWord)
	}

	open := []sqlNodes{nil}
	add := func(node sqlNode) { open[len(open)-1] = append(open[len(open)-1], node) }
	closeGroup := func() {
		group := open[len(open)-1]
		open = open[:len(open)-1]
		add(sqlNode{isGroup: true, group: group})
	}
	for _, match := range sqlToken.FindAllStringSubmatch(sql, -1) {
		switch word := strings.ToLower(match[2]); {
		case match[1] != "":
			add(sqlNode{word: valueWord})
		case word == "(" || word == "[":
			open = append(open, nil)
		case word == "case":
			open = append(open, sqlNodes{{word: word}})
		case (word == ")" || word == "]" || word == "end") && len(open) > 1:
			closeGroup()
		case word != "":
			add(sqlNode{word: word})
		}
	}

	for len(open) > 1 {
		closeGroup()
	}

	return open[0]
}

// name returns the last two parts of a name such as views."parcels", without quotes.
func (node sqlNode) name() (qualifier, name string) {
	for part := range strings.SplitSeq(node.word, ".") {
		qualifier, name = name, strings.Trim(part, "\" \t\r\n")
	}

	return qualifier, name
}

// index returns the index of the first node that is one of the words, or -1.
func (nodes sqlNodes) index(words ...string) int {
	return slices.IndexFunc(nodes, func(node sqlNode) bool { return slices.Contains(words, node.word) })
}

func (nodes sqlNodes) startsWith(words ...string) bool {
	return len(nodes) > 0 && slices.Contains(words, nodes[0].word)
}

// cut returns the nodes before the first of the words, and the rest.
func (nodes sqlNodes) cut(words ...string) (before, rest sqlNodes) {
	if i := nodes.index(words...); i >= 0 {
		return nodes[:i], nodes[i:]
	}

	return nodes, nil
}

// without removes the words from the beginning.
func (nodes sqlNodes) without(words ...string) sqlNodes {
	for nodes.startsWith(words...) {
		nodes = nodes[1:]
	}

	return nodes
}

// splitBefore divides the nodes before each of the words. No part is empty.
func (nodes sqlNodes) splitBefore(words ...string) (parts []sqlNodes) {
	for i, node := range nodes {
		isOperator := i > 0 && nodes[i-1].word == "distinct" && node.word == "from" // IS DISTINCT FROM
		if i == 0 || slices.Contains(words, node.word) && !isOperator {
			parts = append(parts, nil)
		}

		parts[len(parts)-1] = append(parts[len(parts)-1], node)
	}

	return parts
}

// isQuery reports whether the content of a group is a query. "TABLE x" is short for "SELECT * FROM x".
func (nodes sqlNodes) isQuery() bool {
	if nodes.startsWith("select", "table", "values", "with") {
		return true
	}

	return len(nodes) > 0 && nodes[0].group.isQuery() &&
		(len(nodes) == 1 || nodes[1:].startsWith("union", "intersect", "except", "order", "limit", "offset"))
}

// subqueries returns the outermost queries in expressions.
func (nodes sqlNodes) subqueries() (queries []sqlNodes) {
	for _, node := range nodes {
		if node.group.isQuery() {
			queries = append(queries, node.group)
		} else {
			queries = append(queries, node.group.subqueries()...)
		}
	}

	return queries
}

// requires reports whether a condition can be true only if a part of it that passes a test is true.
func (nodes sqlNodes) requires(test func(sqlNodes) bool) bool {
	holds := func(part sqlNodes) bool { return part.without("or", "and").requires(test) }
	if alternatives := nodes.splitBefore("or"); len(alternatives) > 1 {
		return !slices.ContainsFunc(alternatives, func(part sqlNodes) bool { return !holds(part) })
	}
	if parts := nodes.splitBefore("and"); len(parts) > 1 {
		return slices.ContainsFunc(parts, holds)
	}
	if len(nodes) == 1 && nodes[0].isGroup && !nodes[0].group.startsWith("case") && !nodes[0].group.isQuery() {
		return nodes[0].group.requires(test)
	}

	return len(nodes) > 0 && test(nodes)
}

func (nodes sqlNodes) isScope() bool { return len(nodes) == 1 && nodes[0].word == scopeWord }

// notColumns are the words in expressions that name no column.
var notColumns = strings.Fields(scopeWord + ` $ , = <= >= != and or not is null true false in like ilike between any
	array distinct from as at time zone interval date timestamp current_date current_timestamp case when then else`)

// columns returns the columns in an expression, outside of its subqueries.
func (nodes sqlNodes) columns() (columns sqlNodes) {
	for i, node := range nodes {
		isFunction := i+1 < len(nodes) && nodes[i+1].isGroup
		switch {
		case node.isGroup && !node.group.isQuery():
			columns = append(columns, node.group.columns()...)
		case !node.isGroup && !isFunction && !slices.Contains(notColumns, node.word):
			columns = append(columns, node)
		}
	}

	return columns
}

// isLink reports whether an expression has two columns that may belong to different tables.
func (nodes sqlNodes) isLink() bool {
	columns := nodes.columns()
	return slices.ContainsFunc(columns, func(column sqlNode) bool {
		table, _ := column.name()
		firstTable, _ := columns[0].name()
		return column.word != columns[0].word && (table == "" || table != firstTable)
	})
}

// fromItem is a table, a subquery or a function in a FROM clause.
type fromItem struct {
	// source includes the alias.
	source sqlNodes
	// on is the condition of the item's join.
	on sqlNodes
	// hasUsing is true for a join with USING or NATURAL.
	hasUsing bool
	// isOptional is true if an outer join keeps the rows that have no match in this item. isKept is true if the item's
	// own join keeps all of its rows.
	isOptional, isKept bool
}

// fromItems returns the items of a FROM clause.
func (nodes sqlNodes) fromItems() (items []fromItem) {
	joinWords := []string{"natural", "cross", "inner", "left", "right", "full", "outer"}
	var kind sqlNodes // the words before the next JOIN
	for _, part := range nodes.splitBefore(",", "join") {
		end := len(part)
		for end > 0 && part[end-1:].startsWith(joinWords...) {
			end--
		}

		source, condition := part[:end].without(",", "join", "only", "lateral").cut("on", "using")
		item := fromItem{
			source:     source,
			hasUsing:   condition.startsWith("using") || kind.startsWith("natural"),
			isOptional: kind.index("left", "full") >= 0,
			isKept:     kind.index("right", "full") >= 0,
		}
		if condition.startsWith("on") {
			item.on = condition[1:]
		}

		for i := range items {
			items[i].isOptional = items[i].isOptional || item.isKept
		}

		if len(source) > 0 {
			items = append(items, item)
		}

		kind = part[end:]
	}

	return items
}

// alias returns the name by which conditions refer to the item.
func (item fromItem) alias() string {
	named := item.source[1:].without("as")
	if len(named) == 0 {
		named = item.source
	}

	_, name := named[0].name()
	return name
}
