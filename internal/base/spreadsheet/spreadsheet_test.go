package spreadsheet_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/base/spreadsheet"
)

func TestEscapeCell(t *testing.T) {
	isNumber := func(text string) bool {
		_, err := strconv.ParseFloat(text, 64)
		return err == nil
	}
	for text, want := range map[string]string{
		"":           "",
		"2027-01-31": "2027-01-31",
		"a=b":        "a=b",
		"-20.50":     "-20.50",
		"-1+1":       "'-1+1",
		"=1+1":       "'=1+1",
		"'=1+1":      "''=1+1",
		" @SUM(A1)":  "' @SUM(A1)",
		"ok;=1+1;":   "ok;'=1+1;",
		"ok\t\"+1":   "ok\t'\"+1",
		"ok\n＝1":     "ok\n'＝1",
	} {
		assert.Equal(t, want, spreadsheet.EscapeCell(text, false, isNumber))
		assert.Equal(t, text, spreadsheet.Unescape(want))
	}

	assert.Equal(t, "'-1", spreadsheet.EscapeCell("-1", true, isNumber))
}
