package service

import (
	"regexp"
	"slices"
	"strings"
)

// This file parses just enough SQL to tell which tables each SELECT of a statement reads, and whether the scope
// restricts it.

// sqlNode is a word in lower case, or what is in a pair of brackets or between CASE and END.
type sqlNode struct {
	word    string
	isGroup bool
	group   sqlNodes
}

type sqlNodes []sqlNode

// scopeWord stands for the scope. PostgreSQL allows no NUL in a statement.
const scopeWord = "\x00"

const sqlName = `(?:"[^"]*"|[\pL_][\pL\d_$]*)`

// sqlToken matches comments and strings, which are skipped, and in its group the words that matter.
var sqlToken = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|\$\$.*?\$\$|` +
	`(` + sqlName + `(?:\.` + sqlName + `)*|[()\[\],;\x00])`)

// parseSelects returns all SELECTs of a statement, including nested ones. The scope may be empty.
func parseSelects(sql, scope string) []sqlNodes {
	if scope != "" {
		sql = strings.ReplaceAll(sql, scope, scopeWord)
	}

	open := []sqlNodes{nil}
	closeGroup := func() {
		last := len(open) - 1
		open[last-1] = append(open[last-1], sqlNode{isGroup: true, group: open[last]})
		open = open[:last]
	}
	for _, match := range sqlToken.FindAllStringSubmatch(sql, -1) {
		switch word := strings.ToLower(match[1]); {
		case word == "(" || word == "[" || word == "case":
			open = append(open, nil)
		case (word == ")" || word == "]" || word == "end") && len(open) > 1:
			closeGroup()
		case word != "":
			open[len(open)-1] = append(open[len(open)-1], sqlNode{word: word})
		}
	}

	for len(open) > 1 {
		closeGroup()
	}

	return open[0].allSelects()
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

// selects returns the SELECTs that are not nested. "TABLE x" is short for "SELECT * FROM x".
func (nodes sqlNodes) selects() []sqlNodes {
	return slices.DeleteFunc(nodes.splitBefore("select", "table"), func(part sqlNodes) bool {
		return part[0].word != "select" && part[0].word != "table"
	})
}

func (nodes sqlNodes) allSelects() []sqlNodes {
	selects := nodes.selects()
	for _, node := range nodes {
		selects = append(selects, node.group.allSelects()...)
	}

	return selects
}

// clauseWords begin the clauses of a SELECT, or end it.
var clauseWords = []string{
	"from", "where", "group", "having", "window", "order", "limit", "offset", "union", "intersect", "except", ";",
}

// tables returns the tables and views that a SELECT itself reads, without their schemas.
func (nodes sqlNodes) tables() (tables []string) {
	for _, clause := range nodes.splitBefore(clauseWords...) {
		if clause[0].word == "from" || clause[0].word == "table" {
			tables = append(tables, clause[1:].joinedTables()...)
		}
	}

	return tables
}

// joinedTables returns the tables in the items of a FROM clause.
func (nodes sqlNodes) joinedTables() (tables []string) {
	for _, item := range nodes.splitBefore(",", "join") {
		for len(item) > 0 && slices.Contains([]string{",", "join", "only", "lateral"}, item[0].word) {
			item = item[1:]
		}

		switch {
		case len(item) == 0:
		case item[0].isGroup && len(item[0].group.selects()) == 0:
			tables = append(tables, item[0].group.joinedTables()...)
		case item[0].isGroup, item[0].word == "values", len(item) > 1 && item[1].isGroup: // a subquery or a function
		default:
			name := item[0].word[strings.LastIndex(item[0].word, ".")+1:]
			tables = append(tables, strings.Trim(name, `"`))
		}
	}

	return tables
}

// isScopedSelect reports whether a condition of a SELECT requires the scope.
func (nodes sqlNodes) isScopedSelect() bool {
	clauses := nodes.splitBefore(append([]string{"on", "join", ","}, clauseWords...)...)
	return slices.ContainsFunc(clauses, func(clause sqlNodes) bool {
		return slices.Contains([]string{"where", "on", "having"}, clause[0].word) && clause.requiresScope()
	})
}

// requiresScope reports whether each alternative of a condition has the scope, or a subquery that is restricted by it.
func (nodes sqlNodes) requiresScope() bool {
	if selects := nodes.selects(); len(selects) > 0 {
		return !slices.ContainsFunc(selects, func(selection sqlNodes) bool { return !selection.isScopedSelect() })
	}

	hasScope := func(node sqlNode) bool { return node.word == scopeWord || node.group.requiresScope() }
	lacksScope := func(alternative sqlNodes) bool { return !slices.ContainsFunc(alternative, hasScope) }
	return len(nodes) > 0 && !slices.ContainsFunc(nodes.splitBefore("or"), lacksScope)
}
