package xlsx

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

func save(t *testing.T, book *excelize.File) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "book.xlsx")
	require.NoError(t, book.SaveAs(path))
	return path
}

func TestACellHasItsStoredValue(t *testing.T) {
	t.Parallel()
	custom := func(format string) *excelize.Style { return &excelize.Style{CustomNumFmt: &format} }
	for _, test := range []struct {
		value float64
		style *excelize.Style
		want  string
	}{
		{45356, &excelize.Style{NumFmt: 14}, "2024-03-05"},
		{45356.75, &excelize.Style{NumFmt: 14}, "2024-03-05 18:00:00"},
		{45356.3513888889, custom(`[$-407]dd/mm/yy\ hh:mm`), "2024-03-05 08:26:00"},
		{45356.99999999999, custom("mmm yy"), "2024-03-06"},
		{1.0625, &excelize.Style{NumFmt: 46}, "25:30:00"},
		{0.0625, custom("h:mm AM/PM"), "1:30:00"},
		{-1234.567, custom(`#,##0.00 "days";[Red](#,##0.00)`), "-1234.567"},
		{0.1 + 0.2000000000000001, &excelize.Style{NumFmt: 9}, "0.3"},
		{4006381333931, &excelize.Style{NumFmt: 11}, "4006381333931"},
		{4006381333931, &excelize.Style{}, "4006381333931"},
		{0.00001, &excelize.Style{NumFmt: 2}, "0.00001"},
		{8, custom("000"), "008"},
		{8.5, custom("000"), "008.5"},
	} {
		book := excelize.NewFile()
		style, err := book.NewStyle(test.style)
		require.NoError(t, err)
		require.NoError(t, book.SetCellFloat("Sheet1", "A1", test.value, -1, 64))
		require.NoError(t, book.SetCellStr("Sheet1", "B1", "0012"))
		require.NoError(t, book.SetCellStyle("Sheet1", "A1", "B1", style))

		var text strings.Builder
		_, err = writeSheet(&text, save(t, book), "")
		require.NoError(t, err)
		assert.Equal(t, test.want+",0012\n", text.String())
	}
}

func TestASheetIsReadLikeCSV(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	_, err := book.NewSheet("Payments")
	require.NoError(t, err)
	for cell, row := range map[string][]string{"A1": {"March"}, "A3": {"id", "note"}, "A4": {"a"}, "A6": {"b", "x;y"}} {
		require.NoError(t, book.SetSheetRow("Payments", cell, &row))
	}

	opts := table.Options{Columns: []string{"id", "note"}}
	file, err := table.OpenSheet(writeSheet, save(t, book), "", opts)
	require.NoError(t, err)
	defer file.Close()

	notes := map[int64]string{}
	for row, err := range file.Rows() {
		require.NoError(t, err)
		notes[row.Place().Line] = row.Text("note")
	}

	assert.Equal(t, map[int64]string{4: "", 6: "x;y"}, notes)
	assert.Equal(t, `the sheet "Payments"`, file.Reading().Format)

	require.NoError(t, book.SetCellStr("Sheet1", "C9", "April"))
	path := save(t, book)
	_, err = table.OpenSheet(writeSheet, path, "", opts)
	require.ErrorContains(t, err, `the sheets ["Sheet1" "Payments"]; name one with --sheet`)
	_, err = table.OpenSheet(writeSheet, path, "May", opts)
	require.ErrorContains(t, err, `no sheet "May"`)

	name, err := writeSheet(new(strings.Builder), path, "payments")
	require.NoError(t, err)
	assert.Equal(t, "Payments", name)

	require.NoError(t, os.WriteFile(path, []byte("id,note\n"), 0o600))
	_, err = table.OpenSheet(writeSheet, path, "", opts)
	require.ErrorIs(t, err, event.ErrMalformed)
}
